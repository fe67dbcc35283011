import { ByteReader, ByteWriter, DecodeError } from '../lib/index.ts';

/*
 * The data of a command entry: all commands gathered in one turn of the event loop.
 *
 *   batch := version:u8 (1 | 2)  timeMs:varint  count:varint  command:bytes*
 *
 * Version 2 marks a batch with a command that the first builds do not know. They stop at such an
 * entry instead of skipping it.
 */
const VERSION = { common: 1, needsNewerBuild: 2 } as const;

/** Commands of one entry with the log time that the leader stamped on them. */
export interface Batch {
  /** Log time, whole milliseconds. */
  readonly timeMs: number;
  readonly commands: readonly Uint8Array[];
  /** True if the first builds would misread one of the commands. Default false. */
  readonly needsNewerBuild?: boolean;
}

/** Upper bound of a batch's encoded size. `commandBytes`: of all commands together. */
export function batchBytes(commandBytes: number, count: number): number {
  return 32 + commandBytes + 8 * count;
}

/** The bytes of a log entry that holds these commands. */
export function encodeBatch(batch: Batch): Uint8Array {
  const commandBytes = batch.commands.reduce((sum, command) => sum + command.length, 0);
  const writer = new ByteWriter(batchBytes(commandBytes, batch.commands.length));
  writer.u8(batch.needsNewerBuild === true ? VERSION.needsNewerBuild : VERSION.common);
  writer.varint(batch.timeMs);
  writer.varint(batch.commands.length);
  for (const command of batch.commands) writer.bytes(command);
  return writer.view();
}

/**
 * Commands are views of `data`.
 * @throws DecodeError when the bytes are no batch of a version known here.
 */
export function decodeBatch(data: Uint8Array): Batch {
  const reader = new ByteReader(data);
  const version = reader.u8();
  if (version !== VERSION.common && version !== VERSION.needsNewerBuild) {
    throw new DecodeError(`batch version ${version} is not known here: start a newer build`, 0);
  }
  const timeMs = reader.varint();
  const commands: Uint8Array[] = [];
  for (let left = reader.count(1); left > 0; left--) commands.push(reader.bytes());
  reader.end();
  return { timeMs, commands };
}
