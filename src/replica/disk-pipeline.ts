import type { HardState, Ready, SnapshotMeta } from '../raft/index.ts';
import type { Wal } from '../wal/index.ts';

/** Writes Readies to disk, and reports them in order once they are durable. */
export interface DiskPipeline {
  write(ready: Ready): void;
}

/** Dependencies of the pipeline. */
export interface DiskPipelineOptions {
  readonly wal: Wal;
  /** Replaces the local state with the received one. It is durable when `done` is called. */
  readonly install: (snapshot: SnapshotMeta, done: () => void) => void;
  /** A Ready and all before it are durable. */
  readonly onDurable: (ready: Ready) => void;
}

/**
 * A Ready with nothing to sync still waits for earlier ones, because its messages may refer to
 * their writes. A commit index alone is not worth a sync, and is saved with the next write.
 *
 * A Ready with a snapshot takes three steps. Later Readies wait for the second:
 *
 *   term and vote to the log ──▶ state installed ──▶ log reset to start after it
 *
 * All earlier writes are thus done before the state is replaced. A crash leaves the old state with
 * the old log, or the new state with a log that ends too early. `openWal` resets such a log. The
 * term comes first, because the log's term must never be lower than the state's.
 */
export function openDiskPipeline({ wal, install, onDurable }: DiskPipelineOptions): DiskPipeline {
  /** Readies with nothing to write, which wait for the newest write. */
  let followers: Ready[] = [];
  let writesInFlight = 0;
  /** The newest hard state, and whether the log has been given it. */
  let hardState: HardState | null = wal.recovery.hardState;
  let unwritten = false;
  /** Readies that wait for an installation to finish; null while there is none. */
  let blocked: Ready[] | null = null;

  function write(ready: Ready): void {
    if (blocked !== null) blocked.push(ready);
    else if (ready.snapshot !== null) writeSnapshot(ready, ready.snapshot);
    else if (ready.mustSync || writesInFlight === 0) writeNow(ready);
    else {
      noteHardState(ready);
      followers.push(ready);
    }
  }

  function writeNow(ready: Ready): void {
    noteHardState(ready);
    if (!ready.mustSync) return onDurable(ready);
    append(ready, null);
  }

  function append(ready: Ready, base: SnapshotMeta | null): void {
    const behind: Ready[] = [];
    followers = behind;
    writesInFlight++;
    const batch = { hardState: unwritten ? hardState : null, entries: ready.entries, base };
    unwritten = false;
    wal.append(batch, () => {
      writesInFlight--;
      onDurable(ready);
      for (const each of behind) onDurable(each);
    });
  }

  function writeSnapshot(ready: Ready, snapshot: SnapshotMeta): void {
    blocked = [];
    const commitIndex = hardState?.commitIndex ?? 0;
    noteHardState(ready);
    const promises = hardState === null ? null : { ...hardState, commitIndex };
    wal.append({ hardState: promises, entries: [], base: null }, () => {
      install(snapshot, () => {
        append(ready, snapshot);
        const waiting = blocked ?? [];
        blocked = null;
        for (const each of waiting) write(each);
      });
    });
  }

  function noteHardState(ready: Ready): void {
    if (ready.hardState === null) return;
    hardState = ready.hardState;
    unwritten = true;
  }

  return { write };
}
