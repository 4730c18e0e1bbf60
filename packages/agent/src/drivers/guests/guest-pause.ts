/**
 * Pauses a guest through its hypervisor's control socket. Sources: qemu-qmp-ref(7), cloud-hypervisor's docs/api.md,
 * firecracker's docs/snapshotting/snapshot-support.md, and microvm.nix's lib/runners for the sockets.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { DriverFailure } from '../../base/failure.ts';
import { readProcess } from '../../base/process-identity.ts';
import { controlSocket, pathOf, valuesOf } from '../microvm/qemu-monitor.ts';
import { Conversation, commandText } from './conversation.ts';
import type { RunningGuest } from './running-guests.ts';
import { startGuard, type Undo } from './undo-guard.ts';

/** Longest pause in ms. The guest then continues, and the work counts as failed. */
export const PAUSE_LIMIT_MS = 30_000;
/** Time in ms to get the socket. A runner that has just started has none yet, and another client may hold it. */
const CONNECT_MS = 20_000;
const ANSWER_MS = 10_000;
const RETRY_MS = 200;

/** How one hypervisor is paused. */
interface Control {
  socket(pid: number): Promise<string | undefined>;
  /** Makes a new connection ready. False when the guest is paused already, and must stay so. */
  greet(conversation: Conversation, timeoutMs: number): Promise<boolean>;
  pause(conversation: Conversation, timeoutMs: number): Promise<unknown>;
  resume(conversation: Conversation): Promise<unknown>;
  readonly undo: Undo;
}

const QEMU: Control = {
  socket: controlSocket,
  async greet(conversation, timeoutMs) {
    // Requests that are sent before the greeting would be run after this side has given up.
    await conversation.line(performance.now() + timeoutMs);
    await conversation.execute('qmp_capabilities', ANSWER_MS);
    const status = await conversation.execute('query-status', ANSWER_MS);
    return typeof status === 'object' && status !== null && 'running' in status && status.running === true;
  },
  pause: (conversation, timeoutMs) => conversation.execute('stop', timeoutMs),
  resume: (conversation) => conversation.execute('cont', ANSWER_MS),
  undo: { request: commandText('cont', 'n3x-undo'), answer: 'n3x-undo' },
};

function httpText(start: string, body = ''): string {
  const type = body === '' ? '' : `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`;
  return `${start} HTTP/1.1\r\nHost: localhost\r\n${type}\r\n${body}`;
}

function overHttp(flag: string, pause: string, resume: string): Control {
  const ask = async (conversation: Conversation, request: string, timeoutMs: number): Promise<void> => {
    const deadline = performance.now() + timeoutMs;
    conversation.send(request);
    for (;;) {
      // The body of an earlier answer may precede it on its line.
      const status = /HTTP\/1\.[01] (\d{3})/.exec(await conversation.line(deadline))?.[1];
      if (status?.startsWith('2')) return;
      if (status !== undefined) throw new Error(`it answered with the status ${status}`);
    }
  };
  return {
    async socket(pid) {
      const [value] = await valuesOf(pid, flag);
      return value === undefined ? undefined : pathOf(pid, value.replace(/^path=/, ''));
    },
    greet: () => Promise.resolve(true),
    pause: (conversation, timeoutMs) => ask(conversation, pause, timeoutMs),
    resume: (conversation) => ask(conversation, resume, ANSWER_MS),
    undo: { request: resume, answer: 'HTTP/1' },
  };
}

const CONTROLS: ReadonlyMap<string, Control> = new Map([
  ['qemu', QEMU],
  ['cloud-hypervisor', overHttp('--api-socket', httpText('PUT /api/v1/vm.pause'), httpText('PUT /api/v1/vm.resume'))],
  [
    'firecracker',
    overHttp('--api-sock', httpText('PATCH /vm', '{"state":"Paused"}'), httpText('PATCH /vm', '{"state":"Resumed"}')),
  ],
]);

/** Throws `Unsupported` unless n3x can pause the guest's hypervisor. */
export function refuseWithoutPause(guest: Omit<RunningGuest, 'note'>): void {
  controlOf(guest);
}

function controlOf({ name, hypervisor }: Omit<RunningGuest, 'note'>): Control {
  const control = CONTROLS.get(hypervisor);
  if (control !== undefined) return control;
  const message = `n3x cannot pause ${hypervisor}, so the volumes of ${name} have no common moment: stop it first, or take snapshots of single volumes`;
  throw new DriverFailure('Unsupported', message, false);
}

/** A ready connection to a guest's control socket, and whether the guest runs. Rejects with a `DriverFailure`. */
async function connectControl(
  guest: Omit<RunningGuest, 'note'>,
): Promise<{ conversation: Conversation; runs: boolean }> {
  const control = controlOf(guest);
  const deadline = performance.now() + CONNECT_MS;
  for (;;) {
    let conversation: Conversation | undefined;
    try {
      const path = await control.socket(guest.pid);
      if (path === undefined) throw new Error('its runner has none, so set microvm.socket');
      conversation = await Conversation.open(path);
      return { conversation, runs: await control.greet(conversation, deadline - performance.now()) };
    } catch (error) {
      conversation?.close();
      const hasEnded = (await readProcess(guest.pid)) === undefined;
      if (hasEnded) throw new DriverFailure('HostError', `${guest.name} has just ended: try again`, true);
      if (performance.now() + RETRY_MS >= deadline) {
        const message = `the control socket of ${guest.name} cannot be reached: ${describeError(error)}`;
        throw new DriverFailure('HostError', message, true);
      }
    }
    await sleep(RETRY_MS);
  }
}

/** Runs `work` with a connection to a guest's control socket, and closes that. No other client is served meanwhile. */
export async function withControl<T>(
  guest: Omit<RunningGuest, 'note'>,
  work: (control: Conversation) => Promise<T>,
): Promise<T> {
  const { conversation } = await connectControl(guest);
  try {
    return await work(conversation);
  } finally {
    conversation.close();
  }
}

/**
 * Runs `work` while the guest is paused, and returns the length of the pause in ms. The guest continues after `limitMs`
 * at the latest, even if n3xd dies. Rejects if that was before `work` had ended, but never while `work` runs.
 */
export async function whilePaused(
  guest: RunningGuest,
  work: (control: Conversation) => Promise<void>,
  limitMs = PAUSE_LIMIT_MS,
): Promise<number> {
  const control = controlOf(guest);
  const { conversation, runs } = await connectControl(guest);
  try {
    if (!runs) return await work(conversation).then(() => 0);
    await guest.note('paused', true);
    const guard = await startGuard(conversation, control.undo, limitMs);
    const began = performance.now();
    let isPaused = false;
    try {
      await control.pause(conversation, limitMs).catch((error: unknown) => {
        throw new DriverFailure('HostError', `${guest.name} could not be paused: ${describeError(error)}`, true);
      });
      isPaused = true;
      await work(conversation);
      if (!guard.isWaiting()) {
        const message = `the snapshot took more than ${limitMs / 1000} s, so ${guest.name} has continued without it: stop it first, or take snapshots of single volumes`;
        throw new DriverFailure('HostError', message, false);
      }
    } finally {
      // If this fails, the guard tries, and waits longer for the answer.
      const isUndone =
        isPaused &&
        (await control.resume(conversation).then(
          () => true,
          () => false,
        ));
      guard.end(isUndone);
      if (isUndone) await guest.note('paused', false);
    }
    return performance.now() - began;
  } finally {
    conversation.close();
  }
}

/** Lets a guest continue that an earlier n3xd has paused. */
export async function resumeGuest(guest: RunningGuest): Promise<void> {
  await withControl(guest, (conversation) => controlOf(guest).resume(conversation));
}
