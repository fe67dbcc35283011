import { RepeatGate } from '../io/index.ts';
import { deferred } from '../lib/index.ts';
import { Closers } from '../server/shared.ts';
import { openDirectory } from './directory.ts';
import { reasonOf } from './error.ts';
import { EmbeddedMember } from './member.ts';
import { type Config, readConfig, refusal } from './options.ts';
import { askFloorTerm, lineageOf, openLinks, openNetwork } from './peers.ts';
import { SessionMachine } from './sessions.ts';
import type { Machine, RunningReplica, StartReplicaOptions } from './types.ts';

/** A machine that two members share would apply each command twice. */
const usedMachines = new WeakSet<Machine>();

/**
 * Starts one member of a cluster that replicates `machine`, and resolves when it listens. A member
 * with an empty directory first waits for the others, so start a new cluster's members together.
 * @throws ConfigError, WalError, the signal's reason, or a system error such as EADDRINUSE.
 */
export async function startReplica<M extends Machine>(
  options: StartReplicaOptions<M>,
): Promise<RunningReplica<M>> {
  const config = await readConfig(options);
  const { machine, signal } = options;
  signal?.throwIfAborted();
  if (usedMachines.has(machine)) {
    throw refusal('machine was given to a replica before: make a new one for each start');
  }
  usedMachines.add(machine);
  const closers = new Closers();
  const gate = new RepeatGate(config.log, config.io.clock);
  const sessions = new SessionMachine(machine, {
    onApplyError: options.onApplyError,
    onRejected: (cause, { index }) => {
      const message = `machine.apply threw, so its command was rejected: ${reasonOf(cause)}`;
      gate.warn('rejected', message, { index, stack: (cause as Error | null)?.stack });
    },
  });
  try {
    return await open(options, { config, closers, sessions });
  } catch (error) {
    // Without a life, no command has reached the machine.
    if (sessions.life === null) usedMachines.delete(machine);
    await closers.close();
    throw error;
  }
}

interface Parts {
  readonly config: Config;
  readonly closers: Closers;
  readonly sessions: SessionMachine;
}

async function open<M extends Machine>(
  { machine, signal, tls }: StartReplicaOptions<M>,
  { config, closers, sessions }: Parts,
): Promise<RunningReplica<M>> {
  const stopped = deferred<Error | null>();
  let running: EmbeddedMember<M> | null = null;
  let failure: Error | null = null;
  const close = async (): Promise<void> => {
    try {
      await closers.close();
    } catch (error) {
      failure ??= error as Error;
      throw error;
    } finally {
      stopped.resolve(failure);
    }
  };
  const onFailure = (error: Error): void => {
    failure ??= error;
    if (running === null) return;
    running.stop(failure);
    close().catch((cause: Error) => config.log.error(`closing failed too: ${cause.message}`));
  };
  const peers = { config, network: await openNetwork(tls, config, closers) };
  const directory = await openDirectory({
    config,
    closers,
    onFailure,
    machine: sessions,
    askFloorTerm: () => askFloorTerm(peers, signal),
  });
  const transport = await openLinks(peers, lineageOf(directory.life), {
    onMessage: (message) => running?.replica.step(message),
    onBulk: (message) => running?.receive(message),
    onUnreachable: (memberId) => running?.replica.reportUnreachable(memberId),
  });
  closers.add(() => transport.close());
  signal?.throwIfAborted();
  if (failure !== null) throw failure;
  const member = new EmbeddedMember({ config, directory, transport, machine, sessions, onFailure });
  running = member;
  closers.add(() => member.replica.close());
  closers.add(async () => member.stop(null));
  closers.add(() => member.drain());
  return {
    execute: (command, options) =>
      member.execute(command, options) as Promise<ReturnType<M['apply']>>,
    read: (query, options) => member.read(query, options),
    status: () => member.status(),
    stopped: stopped.promise,
    close,
    [Symbol.asyncDispose]: close,
  };
}
