/**
 * The next steps that messages name when a member or its data needs repair. The operator's test
 * (test/operator) finds these texts in what the product prints, and carries out every one.
 */

/** Each text is a clause that can follow a colon. `{word}` is filled in. */
export const ADVICE = {
  startMember: 'start {name} again, with its data or, if that is lost, an empty directory',
  startAgain: 'start this member again, which then fetches the data of the others',
  startOthers: 'start {names}, or replace them if their machines are lost',
  addJoin: 'start this member with --join {url}',
  addReplace: 'add --replace {name}',
  addLogin: 'add --join-user and --join-password-file of a user with the role root',
  startEmpty: "move '{directory}' away, and start this member with --join {url}",
  replaceMember:
    "on a new machine, run 'quorate serve --name NEW --data-dir DIR --join {url} --replace {name}'",
  removeMember: "run 'quorate member remove {name}'",
  updateAddress: "run 'quorate member update {name} --peer-urls {url}'",
  moveFirst: 'correct the URL, or restart {name} at the new address first',
  listAddresses: 'restart each member with the peer URLs of today in --initial-cluster',
  recover: "stop {name}, run 'quorate recover --data-dir {directory}' there, and start it again",
  saveLife:
    "save the data of {names} with 'quorate snapshot save FILE --local --endpoints OWN_URL'",
  dropLife: 'stop {names}, move their data directories away, and start them with --join {url}',
  leaveOutFlag: 'start this member without {flag}',
  restoreBackup: "restore a backup with 'quorate snapshot restore FILE --bump-revision auto'",
  restoreAgain: "run the same 'quorate snapshot restore' again",
  makeRoom: 'make the disk of {name} larger, or delete other files on it',
  upgrade: 'upgrade {names}, one at a time',
} as const;

export type AdviceId = keyof typeof ADVICE;

type Blanks<Text> = Text extends `${string}{${infer Word}}${infer Rest}`
  ? Word | Blanks<Rest>
  : never;

/** The words that fill the blanks of a piece of advice. */
export type AdviceWords<Id extends AdviceId> = Readonly<
  Record<Blanks<(typeof ADVICE)[Id]>, string>
>;

/** The advice as a clause. */
export function advise<Id extends AdviceId>(id: Id, words: AdviceWords<Id>): string {
  const filled: Readonly<Record<string, string>> = words;
  return ADVICE[id].replace(/\{(\w+)\}/g, (blank, word: string) => filled[word] ?? blank);
}

/** The clause as a sentence of its own. */
export function sentence(clause: string): string {
  return `${clause.charAt(0).toUpperCase()}${clause.slice(1)}.`;
}
