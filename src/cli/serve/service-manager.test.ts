import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { serviceManager } from './service-manager.ts';
import type { SendDatagram } from './unix-datagram.ts';

const SOCKET = { NOTIFY_SOCKET: '/run/systemd/notify' };

let told: string[];
let warned: string[];
let answers: ReturnType<SendDatagram>[];
const log = { warn: (line: string): void => void warned.push(line) };
const open = (): SendDatagram => (address, text) => {
  told.push(`${address} ${text.replaceAll('\n', ' ')}`);
  return answers.shift() ?? 'sent';
};

beforeEach(() => {
  vi.useFakeTimers();
  [told, warned, answers] = [[], [], []];
});

afterEach(() => {
  vi.useRealTimers();
});

test('systemd hears READY when the member serves, the watchdog in time, and STOPPING', () => {
  const manager = serviceManager({ ...SOCKET, WATCHDOG_USEC: '4000000' }, log, open);
  manager.ready();
  vi.advanceTimersByTime(5_000);
  manager.stopping();
  expect(told.map((line) => line.split(' ')[1])).toEqual([
    'READY=1',
    'WATCHDOG=1',
    'WATCHDOG=1',
    'STOPPING=1',
  ]);
  expect(told[0]).toBe('/run/systemd/notify READY=1 STATUS=serving');
});

test('while a member waits for the others, systemd is asked for more time', () => {
  const manager = serviceManager(SOCKET, log, open);
  vi.advanceTimersByTime(20_000);
  expect(told).toHaveLength(2);
  expect(told[0]).toContain('EXTEND_TIMEOUT_USEC=90000000');
  manager.ready();
  vi.advanceTimersByTime(60_000);
  expect(told).toHaveLength(3);
});

test('nothing is said without NOTIFY_SOCKET, nor for the watchdog of another process', () => {
  serviceManager({ WATCHDOG_USEC: '2000' }, log, open).ready();
  vi.advanceTimersByTime(100);
  expect(told).toEqual([]);
  serviceManager({ ...SOCKET, WATCHDOG_USEC: '2000', WATCHDOG_PID: '1' }, log, open).ready();
  vi.advanceTimersByTime(100);
  expect(told).toHaveLength(1);
});

test('a full queue is tried again, another failure is logged', () => {
  answers = ['full', 'full', 'sent', 'error 111'];
  const manager = serviceManager(SOCKET, log, open);
  manager.ready();
  vi.advanceTimersByTime(1_000);
  expect(told).toHaveLength(3);
  manager.stopping();
  expect(warned).toEqual([expect.stringMatching(/STOPPING=1 at NOTIFY_SOCKET: error 111/)]);
});

test('a watchdog message that keeps failing is logged once', () => {
  answers = ['sent', 'error 111', 'error 111', 'error 111'];
  serviceManager({ ...SOCKET, WATCHDOG_USEC: '2000000' }, log, open).ready();
  vi.advanceTimersByTime(4_000);
  expect([told.length, warned.length]).toEqual([5, 1]);
});

test('without koffi, one warning says what to do', () => {
  serviceManager({ ...SOCKET, WATCHDOG_USEC: '2000000' }, log, () => null).ready();
  vi.advanceTimersByTime(20_000);
  expect(warned).toEqual([expect.stringContaining('koffi: install it')]);
});
