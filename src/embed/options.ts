import { posix } from 'node:path';
import { inspect } from 'node:util';
import { isAsyncFunction } from 'node:util/types';
import {
  type Address,
  adaptedLog,
  type Io,
  integer,
  type Log,
  type LogFields,
  memoryDisk,
  numberIn,
  type OptionNames,
  type Rule,
  realPath,
  SIGNAL,
  type SimulatedProcess,
  silentLog,
  simulator,
  systemClock,
  systemDisk,
  systemNetwork,
  systemRandom,
  tildeProblemOf,
  unknownOptions,
} from '../io/index.ts';
import type { ReplicaTiming } from '../replica/index.ts';
import {
  bindAddress,
  ConfigError,
  FOUNDING_RULES,
  type FoundingRule,
  localhostAddress,
  parseUrl,
} from '../server/shared.ts';
import { ReplicaError, reasonOf, shown } from './error.ts';
import { encodeState } from './guarded-machine.ts';
import { EMBED_DEFAULTS, EMBED_LIMITS } from './limits.ts';
import { Names, namedLog } from './named-log.ts';
import { foundingPlace, type Listed, type Place } from './place.ts';
import type {
  CheckMachineOptions,
  Machine,
  OnApplyError,
  ReplicaCallOptions,
  ReplicaTls,
  StartReplicaOptions,
} from './types.ts';

const OPTIONS: OptionNames<StartReplicaOptions> = {
  dataDir: true,
  members: true,
  machine: true,
  validate: true,
  onApplyError: true,
  name: true,
  founding: true,
  join: true,
  replace: true,
  listen: true,
  tls: true,
  electionTimeoutMs: true,
  snapshotCount: true,
  log: true,
  signal: true,
};
const TLS_OPTIONS: OptionNames<ReplicaTls> = { certFile: true, keyFile: true, trustedCaFile: true };
const MEMORY_OPTIONS: OptionNames<{ memory: true }> = { memory: true };
const CHECK_OPTIONS: OptionNames<CheckMachineOptions> = { onApplyError: true };
const CALL_OPTIONS: OptionNames<ReplicaCallOptions> = { timeoutMs: true, signal: true };

const NAME = /^[\w.:-]{1,128}$/;
export const MEMORY_DIRECTORY = '/memory';

/** Checked options. */
export interface Config extends Listed {
  /** This member's place if the option `members` lists the founders. */
  readonly founding: Place;
  /** The option `founding`. */
  readonly rule: FoundingRule;
  /** `join` or `replace` was given. */
  readonly mayJoin: boolean;
  readonly replace: string | null;
  /** False under `simulate`, whose sockets have no TLS. */
  readonly hasTls: boolean;
  /** Null in the real world. */
  readonly simulated: SimulatedProcess | null;
  /** Absolute, without links. In memory, it is a path on the disk of `io`. */
  readonly dataDir: string;
  /** The option `members`, sorted by name. */
  readonly members: readonly Listed[];
  readonly listen: Address;
  readonly timing: ReplicaTiming;
  readonly snapshotCount: number;
  readonly validate: ((command: unknown) => unknown) | null;
  readonly io: Omit<Io, 'log'>;
  readonly names: Names;
  readonly log: Log;
}

/** @throws ConfigError */
export async function readConfig(given: StartReplicaOptions): Promise<Config> {
  const options = withNumbers(given);
  checkOptions(options);
  const simulated = simulator().currentProcess();
  const { dataDir, io } = await storageOf(options.dataDir, simulated);
  const localhost = simulated === null ? await localhostAddress() : '127.0.0.1';
  const members = membersOf(options.members, localhost);
  const names = members.map((member) => member.name);
  const name = options.name ?? (names.length === 1 ? names[0] : undefined);
  const own = members.find((member) => member.name === name);
  if (own === undefined) {
    throw refusal(`name is ${shown(name)}: say which member this is, one of ${names.join(', ')}`);
  }
  const { listen, electionTimeoutMs = EMBED_DEFAULTS.electionTimeoutMs } = options;
  const { replace = null, join = replace !== null } = options;
  if (join && names.length === 1) {
    throw refusal(`members has only ${own.name}: add a running member, at which it can join`);
  }
  const founding = foundingPlace(own.name, members);
  const known = new Names();
  known.learn(founding.members);
  // Faults make a simulated member warn all the time.
  const log = options.log ?? (simulated === null ? standardErrorLog(own.name) : silentLog);
  return {
    ...own,
    founding,
    rule: options.founding ?? 'majority',
    mayJoin: join,
    replace,
    hasTls: options.tls !== undefined && simulated === null,
    simulated,
    dataDir,
    members,
    listen: listen === undefined ? own.address : addressOf('listen', listen, localhost),
    timing: {
      tickMs: electionTimeoutMs / 50,
      heartbeatMs: electionTimeoutMs / 5,
      electionTimeoutMs,
      requestTimeoutMs: 10 * electionTimeoutMs,
    },
    snapshotCount: options.snapshotCount ?? EMBED_DEFAULTS.snapshotCount,
    validate: options.validate ?? null,
    io,
    names: known,
    log: namedLog(adaptedLog(log), known),
  };
}

/** As in `startServer`, a number may be text from a variable. */
function withNumbers(given: StartReplicaOptions): StartReplicaOptions {
  const texts = (['electionTimeoutMs', 'snapshotCount'] as const).filter(
    (name) => typeof given?.[name] === 'string',
  );
  if (texts.length === 0) return given;
  return { ...given, ...Object.fromEntries(texts.map((name) => [name, numberIn(given[name])])) };
}

async function storageOf(
  given: StartReplicaOptions['dataDir'],
  simulated: SimulatedProcess | null,
): Promise<Pick<Config, 'dataDir' | 'io'>> {
  const real = {
    clock: systemClock,
    disk: systemDisk,
    network: systemNetwork,
    random: systemRandom,
  };
  const { clock, disk, network, random } = simulated?.io ?? real;
  const io = { clock, disk, network, random };
  if (typeof given !== 'string')
    return { dataDir: MEMORY_DIRECTORY, io: { ...io, disk: memoryDisk() } };
  return { dataDir: simulated === null ? await realPath(given) : posix.resolve('/', given), io };
}

/** @throws ReplicaError */
export function checkCallOptions(method: string, options: ReplicaCallOptions): void {
  const problem =
    objectProblem('options', options, CALL_OPTIONS) ??
    integerProblem('timeoutMs', options.timeoutMs, { min: 1, max: EMBED_LIMITS.timeoutMsMax }) ??
    signalProblem(options.signal);
  if (problem !== null) throw new ReplicaError('INVALID_ARGUMENT', `${method}: ${problem}`);
}

/** Null if `checkMachine` can take these arguments. */
export function checkMachineProblem(
  make: unknown,
  commands: Iterable<unknown>,
  options: CheckMachineOptions,
): string | null {
  if (typeof make !== 'function' || /^class\b/.test(String(make))) {
    const given = typeof make === 'function' ? 'a class' : shown(make);
    return `make is ${given}: give a function that returns a new machine`;
  }
  if (typeof commands !== 'object' || typeof commands?.[Symbol.iterator] !== 'function') {
    return `commands is ${shown(commands)}: give an array of commands`;
  }
  return (
    objectProblem('options', options, CHECK_OPTIONS) ?? onApplyErrorProblem(options.onApplyError)
  );
}

/** The error for a start that cannot work. */
export function refusal(problem: string, options: { cause?: unknown } = {}): ConfigError {
  return new ConfigError(`startReplica: ${problem}`, options);
}

function checkOptions(options: StartReplicaOptions): void {
  const problem =
    objectProblem('options', options, OPTIONS) ??
    dataDirProblem(options.dataDir) ??
    joinProblem(options) ??
    validateProblem(options.validate) ??
    onApplyErrorProblem(options.onApplyError) ??
    integerProblem('electionTimeoutMs', options.electionTimeoutMs, { min: 50, max: 50_000 }) ??
    integerProblem('snapshotCount', options.snapshotCount, { min: 1, max: 1_000_000 }) ??
    signalProblem(options.signal) ??
    tlsProblem(options.tls) ??
    logProblem(options.log) ??
    machineProblem(options.machine);
  if (problem !== null) throw refusal(problem);
  try {
    encodeState(options.machine);
  } catch (cause) {
    throw refusal(`machine.save failed: ${reasonOf(cause)}`, { cause });
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function objectProblem(what: string, value: unknown, known: object): string | null {
  if (isObject(value)) return unknownOptions(value, known)[0] ?? null;
  return `${what} is ${shown(value)}: give { ${Object.keys(known).slice(0, 3).join(', ')} }`;
}

function dataDirProblem(dataDir: StartReplicaOptions['dataDir']): string | null {
  if (!isObject(dataDir)) return pathProblem('dataDir', dataDir);
  if (dataDir.memory === true) return objectProblem('dataDir', dataDir, MEMORY_OPTIONS);
  return 'dataDir is an object: give a path as a string, or { memory: true }';
}

function joinProblem({ founding, join, replace }: StartReplicaOptions): string | null {
  if (founding !== undefined && !FOUNDING_RULES.includes(founding)) {
    return `founding is ${shown(founding)}: give 'all', 'majority' or 'never'`;
  }
  if (join !== undefined && typeof join !== 'boolean') {
    return `join is ${shown(join)}: give true, and put the addresses into members`;
  }
  if (replace === undefined) return null;
  if (typeof replace !== 'string' || !NAME.test(replace)) {
    return `replace is ${shown(replace)}: give the name of a member`;
  }
  return join === false ? 'replace needs to join, but join is false: leave one out' : null;
}

function validateProblem(validate: unknown): string | null {
  if (isAsyncFunction(validate)) return 'validate is async: make it synchronous';
  if (validate === undefined || typeof validate === 'function') return null;
  return `validate is ${shown(validate)}: give a function that returns true for a good command`;
}

function onApplyErrorProblem(given: OnApplyError | undefined): string | null {
  if (given === undefined || given === 'stop' || given === 'reject') return null;
  return `onApplyError is ${shown(given)}: give 'stop' or 'reject'`;
}

function pathProblem(what: string, path: unknown): string | null {
  const isPath = typeof path === 'string' && path.trim() !== '';
  return isPath ? tildeProblemOf(what, path) : `${what} is ${shown(path)}: give a path as a string`;
}

function integerProblem(
  what: string,
  value: unknown,
  { min, max }: { min: number; max: number },
): string | null {
  return ruleProblem(what, value, integer(min, max));
}

function signalProblem(signal: unknown): string | null {
  return ruleProblem('signal', signal, SIGNAL);
}

function ruleProblem(what: string, value: unknown, { expected, accepts }: Rule): string | null {
  return value === undefined || accepts(value)
    ? null
    : `${what} is ${shown(value)}: give ${expected}`;
}

function tlsProblem(tls: ReplicaTls | undefined): string | null {
  if (tls === undefined) return null;
  return (
    objectProblem('tls', tls, TLS_OPTIONS) ??
    pathProblem('tls.certFile', tls.certFile) ??
    pathProblem('tls.keyFile', tls.keyFile) ??
    pathProblem('tls.trustedCaFile', tls.trustedCaFile)
  );
}

function logProblem(log: Log | undefined): string | null {
  const levels = ['debug', 'info', 'warn', 'error'] as const;
  if (log === undefined || levels.every((level) => typeof log?.[level] === 'function')) return null;
  return 'log needs the functions debug, info, warn and error, as console has them';
}

export function machineProblem(machine: Machine): string | null {
  if (!isObject(machine)) return `machine is ${shown(machine)}: give { apply, save, restore }`;
  for (const name of ['apply', 'save', 'restore'] as const) {
    const given = machine[name];
    if (typeof given !== 'function') return `machine.${name} is ${shown(given)}: give a function`;
    if (isAsyncFunction(given)) return `machine.${name} is async: make it synchronous`;
  }
  return null;
}

/** Two founders survive no failure, and one of them cannot safely refill the other. */
export function wrongCount(count: number): ConfigError {
  return refusal(`members has ${count} names: give 1, or 3 to ${EMBED_LIMITS.membersMax}`);
}

function membersOf(given: StartReplicaOptions['members'], localhost: string): Listed[] {
  if (!isObject(given)) {
    throw refusal(`members is ${shown(given)}: give addresses by name, as { a: 'HOST:PORT' }`);
  }
  const names = Object.keys(given).sort();
  if (names.length === 0 || names.length > EMBED_LIMITS.membersMax) throw wrongCount(names.length);
  const owners = new Map<string, string>();
  return names.map((name) => {
    if (!NAME.test(name)) {
      throw refusal(`members has the name ${shown(name)}: use 1 to 128 letters, digits or _.:-`);
    }
    const address = addressOf(`members.${name}`, given[name], localhost);
    if (address.port === 0 && names.length > 1) {
      throw refusal(`members.${name} has port 0: give a port that the others can call`);
    }
    const place = `${address.host.toLowerCase()}:${address.port}`;
    if (owners.has(place)) {
      throw refusal(`members ${owners.get(place)} and ${name} share ${place}: give each its own`);
    }
    owners.set(place, name);
    return { name, address };
  });
}

function addressOf(what: string, text: unknown, localhost: string): Address {
  try {
    const { host, port } = bindAddress(parseUrl(what, `http://${text}`), localhost);
    return { host, port };
  } catch (cause) {
    throw refusal(`${what} is ${shown(text)}: write HOST:PORT, with a port up to 65535`, { cause });
  }
}

/** A member that waits or stops must say why, also in a program that has no logger. */
function standardErrorLog(name: string): Log {
  const write = (message: string, fields: LogFields = {}): void => {
    const details = inspect(fields, { breakLength: Number.POSITIVE_INFINITY });
    console.error(`quorate ${name}: ${message}${details === '{}' ? '' : ` ${details}`}`);
  };
  return { ...silentLog, warn: write, error: write };
}
