import type { DirectoryPart, DiskCopy } from './member-parts.ts';
import type { MembersNote } from './members-note.ts';
import type { Oracle } from './observers/oracle.ts';
import type { SimMember } from './sim-member.ts';

const FOLDERS: Readonly<Record<DirectoryPart, string>> = {
  log: 'wal/',
  state: 'state/',
  list: 'MEMBERS',
};

/** Copies what is durable on a member's disk. */
export function copyDisk(
  { id, device, stateDevice, dataDir }: SimMember,
  parts: { readonly oracle: Oracle; readonly note: MembersNote; readonly onRestore: () => void },
): DiskCopy {
  const { oracle, note } = parts;
  const image = device.copy();
  const engines = stateDevice.copy();
  const shadow = oracle.copyOf(id);
  const { noted } = note;
  return {
    isPrefix: () => oracle.isPrefix(id, shadow),
    restore() {
      parts.onRestore();
      oracle.rollBack(id, shadow);
      device.replace(image.afterKill());
      stateDevice.replace(engines.copy());
      note.replace(noted);
    },
    put(part) {
      const paths = image.paths().filter((path) => path.startsWith(`${dataDir}/${FOLDERS[part]}`));
      for (const path of paths) device.image.poke(path, image.peek(path));
      if (part === 'state') stateDevice.replace(engines.copy());
      if (part === 'list') note.replace(noted);
    },
  };
}
