import type { Bug } from './bug.ts';

/** The code that fails a pending command after a leader change. */
const LEADER_CHANGED = 'pending.refusal === refusal)\n                continue;';

/** Bugs in forwarding commands to the leader, planted as patches (see inside.ts). */
export const FORWARDING_BUGS: readonly Bug[] = [
  {
    name: 'a forwarded command is sent again when the leader changes',
    patches: [
      {
        file: 'server/member/forwarder.js',
        find: LEADER_CHANGED,
        put: `${LEADER_CHANGED} { this.#pending.delete(id); this.#tryAgain(pending); continue; }`,
      },
    ],
  },
  {
    name: 'a forwarded command is reported as not applied when the leader changes',
    patches: [
      {
        file: 'server/member/forwarder.js',
        find: LEADER_CHANGED,
        put: `${LEADER_CHANGED} { this.#end(id, refusals.noLeader); continue; }`,
      },
    ],
  },
  {
    name: 'a forwarded command is never answered when its answer is lost',
    patches: [
      {
        file: 'server/member/forwarder.js',
        find: 'if (deadlineMs <= nowMs)',
        put: 'if (false)',
      },
      {
        file: 'server/member/forwarder.js',
        find: LEADER_CHANGED,
        put: `${LEADER_CHANGED} continue;`,
      },
    ],
  },
  {
    name: 'the answer to a forwarded command goes to the next command',
    patches: [
      {
        file: 'server/member/forwarder.js',
        find: 'this.#addAnswer(from, { id: firstId + i,',
        put: 'this.#addAnswer(from, { id: firstId + commands.length - 1 - i,',
      },
    ],
  },
  {
    name: 'a member answers unconfirmed reads from its own state',
    patches: [
      {
        file: 'server/member/service.js',
        find: "if (outcome.type === 'confirmed')\n                    return answer(",
        put: "if (outcome.type !== 'stopped')\n                    return answer(",
      },
    ],
  },
];
