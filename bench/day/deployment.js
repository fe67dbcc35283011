/** The application's three processes, and a balancer that gives each request to one of them. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { newDirectory } from '../harness/clean-up.js';
import { sleep } from '../harness/loops.js';
import { settings, sized } from '../harness/options.js';

/**
 * @import { Message, Request, Setup } from './application.js'
 * @import { Journal } from './journal.js'
 * @typedef {Extract<Message, { type: 'change' }>} Change
 */

/** Kubernetes gives a process this time after SIGTERM. */
const STOP_MS = 30_000;
/** The longest wait for an answer, and for the last jobs of the day. */
const PATIENCE_MS = 90_000;

/** One process. */
class Instance {
  /** @type {Change[]} The changes that its watches have seen. */
  changes = [];
  isServing = false;
  #isStopping = false;
  #requests = 0;
  /** @type {Map<number, (answer: { value?: unknown, error?: string }) => void>} */
  #pending = new Map();
  #child;
  #closed;

  /** @param {{ name: string, cwd: string, setup: Setup, journal: Journal }} spec */
  constructor({ name, cwd, setup, journal }) {
    this.name = name;
    this.#child = fork(new URL('./application.js', import.meta.url), [JSON.stringify(setup)], {
      cwd,
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
    });
    createInterface(/** @type {import('node:stream').Readable} */ (this.#child.stderr)).on(
      'line',
      (line) => journal.fault('warnings', `${name}: ${line}`),
    );
    this.#child.on('message', (/** @type {Message} */ message) => {
      if (message.type === 'ready') this.isServing = true;
      else if (message.type === 'change') this.changes.push(message);
      else if (message.type === 'answer') this.#pending.get(message.number)?.(message);
      else journal.fault('errors', `onError of ${name}: ${message.error}`);
    });
    this.#closed = once(this.#child, 'close').then(([code, signal]) => {
      this.isServing = false;
      for (const settle of this.#pending.values()) settle({ error: 'it has ended' });
      if (this.#isStopping && code === 0) return;
      journal.fault('errors', `${name} has ended (${signal ?? code})`);
    });
  }

  async ready() {
    while (!this.isServing) {
      const next = once(this.#child, 'message').then(() => true);
      if (await Promise.race([next, this.#closed])) continue;
      throw new Error(`${this.name} did not start`);
    }
  }

  /** @param {Request['kind']} kind @param {object} fields @returns {Promise<unknown>} */
  ask(kind, fields) {
    const number = ++this.#requests;
    return new Promise((resolve, reject) => {
      /** @param {{ value?: unknown, error?: string }} answer */
      const settle = ({ value, error }) => {
        clearTimeout(timer);
        this.#pending.delete(number);
        if (error === undefined) resolve(value);
        else reject(new Error(`${kind} ${JSON.stringify(fields)} at ${this.name}: ${error}`));
      };
      const timer = setTimeout(settle, PATIENCE_MS, { error: `no answer in ${PATIENCE_MS} ms` });
      this.#pending.set(number, settle);
      this.#child.send({ number, kind, fields }, (error) => error && settle({ error: `${error}` }));
    });
  }

  /** Sends SIGTERM once the process has received all its requests. They may still be running. */
  async stop() {
    if (!this.isServing) return;
    this.isServing = false;
    await this.ask('ping', {});
    this.#isStopping = true;
    this.#child.kill('SIGTERM');
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_MS);
    await this.#closed;
    clearTimeout(timer);
  }
}

export class Deployment {
  /** All processes share this working directory. */
  directory = newDirectory();
  periodSeconds = sized({ full: 10, short: 1 });
  /** @type {Instance[]} Every process of the day, oldest first. */
  instances = [];
  #turn = 0;
  #journal;
  #setup;

  /**
   * @param {object} parts
   * @param {import('./cluster.js').OperatedCluster} parts.cluster
   * @param {string} parts.partnerUrl @param {Journal} parts.journal
   */
  constructor({ cluster: { clerkOptions }, partnerUrl, journal }) {
    const { periodSeconds } = this;
    this.#setup = { dist: settings.dist, clerkOptions, partnerUrl, periodSeconds };
    this.#journal = journal;
    mkdirSync(join(this.directory, 'data'));
  }

  get #serving() {
    return this.instances.filter(({ isServing }) => isServing);
  }

  async start() {
    await Promise.all([this.#add(), this.#add(), this.#add()]);
  }

  /** Replaces the oldest processes, one after the other. @param {number} processes */
  async redeploy(processes) {
    for (const instance of this.#serving.slice(0, processes)) {
      this.#journal.note(`${instance.name} is replaced`);
      await instance.stop();
      await this.#add();
    }
  }

  /** Sends a request to the next process. @param {Request['kind']} kind */
  async ask(kind, fields = {}) {
    const serving = this.#serving;
    const instance = serving[this.#turn++ % serving.length];
    if (instance === undefined) throw new Error('no process of the application runs');
    return await instance.ask(kind, fields);
  }

  /** Stops all processes once no job is pending. The audit finds the jobs that never finish. */
  async stopWhenIdle() {
    const deadline = AbortSignal.timeout(PATIENCE_MS);
    while ((await this.ask('countPending')) !== 0 && !deadline.aborted) await sleep(200);
    await Promise.all(this.#serving.map((instance) => instance.stop()));
  }

  async #add() {
    const name = `process ${this.instances.length + 1}`;
    const [cwd, setup, journal] = [this.directory, this.#setup, this.#journal];
    const instance = new Instance({ name, cwd, setup, journal });
    this.instances.push(instance);
    await instance.ready();
  }
}
