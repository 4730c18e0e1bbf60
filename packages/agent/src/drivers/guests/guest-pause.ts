/** Pauses a guest through its hypervisor's control socket: QMP (qemu-qmp-ref(7)), or one of http-apis.ts. */

import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { DriverFailure, FileRefused } from '../../base/failure.ts';
import { unlessGone } from '../../base/files.ts';
import type { ProcessSocket } from '../../base/owned-socket.ts';
import { readProcess } from '../../base/process-identity.ts';
import { LineSocket } from '../qmp/line-socket.ts';
import { controlSocket, storageDaemonSocket } from '../qmp/process-arguments.ts';
import { Qmp } from '../qmp/qmp.ts';
import { commandText } from '../qmp/request.ts';
import { apiSocket, askApi, HTTP_APIS, type HttpApi, isPausedAt } from './http-apis.ts';
import { PAUSES, type RunningGuest } from './running-guests.ts';
import { startGuard, type Undo } from './undo-guard.ts';

/** Longest pause in ms. The guest then continues, and the work counts as failed. */
export const PAUSE_LIMIT_MS = 30_000;
/**
 * Time limit in ms for connecting. A runner that has just started has no socket yet, and another client may be using
 * it.
 */
const CONNECT_TIMEOUT_MS = 20_000;
const ANSWER_TIMEOUT_MS = 30_000;
/**
 * Time limit in ms for resuming a guest. After that the undo guard tries: a process that resumes the guest if n3xd
 * fails.
 */
const RESUME_TIMEOUT_MS = 10_000;
const RETRY_MS = 200;

/** A ready connection to a hypervisor. */
interface Connection {
  readonly lines: LineSocket;
  readonly qmp?: Qmp;
  /** False when the guest is already paused or halted, and must stay so. */
  runs(): Promise<boolean>;
  pause(timeoutMs: number): Promise<unknown>;
  resume(): Promise<unknown>;
}

/** How one hypervisor is paused. */
interface PauseControl<Ready extends Connection = Connection> {
  socket(pid: number): Promise<ProcessSocket | undefined>;
  /** Performs the handshake on a new connection, or closes it and rejects. */
  greet(lines: LineSocket, timeoutMs: number): Promise<Ready>;
  /** The request with which the undo guard resumes the guest. */
  readonly undo: Undo;
}

const QEMU: PauseControl<Required<Connection>> = {
  socket: async (pid) => (await controlSocket(pid)) ?? (await storageDaemonSocket(pid)),
  async greet(lines, greetTimeoutMs) {
    const qmp = await Qmp.greet(lines, ANSWER_TIMEOUT_MS, greetTimeoutMs);
    return {
      lines,
      qmp,
      runs: async () => (await qmp.runState()) === 'running',
      pause: (timeoutMs) => qmp.execute('stop', undefined, timeoutMs),
      async resume() {
        // Resume only from a plain pause. QEMU may have stopped the guest for another reason just before n3x did, and
        // `cont` would hide that.
        const { status } = await qmp.execute('query-status', undefined, RESUME_TIMEOUT_MS);
        if (status === 'paused') await qmp.execute('cont', undefined, RESUME_TIMEOUT_MS);
      },
    };
  },
  undo: { request: commandText('cont', 'n3x-undo'), answer: 'n3x-undo' },
};

function httpControl(api: HttpApi): PauseControl {
  return {
    socket: (pid) => apiSocket(api, pid),
    greet: async (lines) => ({
      lines,
      runs: async () => !(await isPausedAt(lines, api, ANSWER_TIMEOUT_MS)),
      pause: (timeoutMs) => askApi(lines, api.pause, timeoutMs),
      resume: () => askApi(lines, api.resume, RESUME_TIMEOUT_MS),
    }),
    undo: { request: api.resume, answer: 'HTTP/1' },
  };
}

const CONTROLS: ReadonlyMap<string, PauseControl> = new Map<string, PauseControl>([
  ['qemu', QEMU],
  ...HTTP_APIS.entries().map(([name, api]) => [name, httpControl(api)] as const),
]);

/** Throws `Unsupported` unless n3x can pause the guest's hypervisor. */
export function requirePauseSupport(guest: Omit<RunningGuest, 'note'>): void {
  controlOf(guest);
}

function controlOf({ name, hypervisor }: Omit<RunningGuest, 'note'>): PauseControl {
  const control = CONTROLS.get(hypervisor);
  if (control !== undefined) return control;
  const message = `n3x cannot pause ${hypervisor}, so it cannot snapshot all volumes of ${name} at the same moment: stop it first, or take snapshots of single volumes`;
  throw new DriverFailure('Unsupported', message, false);
}

/** Connects to a guest's control socket, and retries for up to `CONNECT_TIMEOUT_MS`. Rejects with a `DriverFailure`. */
async function connect<Ready extends Connection>(
  guest: Pick<RunningGuest, 'name' | 'pid'>,
  control: PauseControl<Ready>,
): Promise<Ready> {
  const deadline = performance.now() + CONNECT_TIMEOUT_MS;
  for (;;) {
    try {
      const socket = await control.socket(guest.pid);
      if (socket === undefined) throw new Error('its runner has no control socket, so set microvm.socket');
      return await control.greet(await LineSocket.open(socket), deadline - performance.now());
    } catch (error) {
      if (error instanceof FileRefused) throw new DriverFailure('FileRefused', error.message, true);
      const { state } = (await readProcess(guest.pid)) ?? {};
      if (state === undefined) throw new DriverFailure('HostError', `${guest.name} has just ended: try again`, true);
      if (performance.now() + RETRY_MS >= deadline) {
        const message =
          state === 'T'
            ? `${guest.name} is frozen, as when its host has no lease: try again when it runs`
            : `the control socket of ${guest.name} cannot be reached: ${describeError(error)}`;
        throw new DriverFailure('HostError', message, true);
      }
    }
    await sleep(RETRY_MS);
  }
}

/** Whether QEMU's block layer has the disks of a guest: in its hypervisor, or in a storage daemon beside that. */
export async function hasDiskControl({ pid, hypervisor }: Omit<RunningGuest, 'note'>): Promise<boolean> {
  return hypervisor === 'qemu' || (await unlessGone(storageDaemonSocket(pid))) !== undefined;
}

/**
 * Runs `work` with a connection to the control socket of a guest's QEMU or storage daemon, and then closes it. That
 * serves no other client meanwhile.
 */
export async function withControl<T>(
  guest: Pick<RunningGuest, 'name' | 'pid'>,
  work: (control: Qmp) => Promise<T>,
): Promise<T> {
  using qmp = (await connect(guest, QEMU)).qmp;
  return await work(qmp);
}

/**
 * Runs `work` while the guest is paused, and returns the length of the pause in ms: 0 if the guest was not running
 * anyway. The guest is resumed after `limitMs` at the latest, even if n3xd dies. If `work` takes longer than that, this
 * waits for it and then rejects. `work` gets the control connection if the hypervisor is QEMU.
 */
export function whilePaused(guest: RunningGuest, work: PausedWork, limitMs = PAUSE_LIMIT_MS): Promise<number> {
  return PAUSES.run(String(guest.pid), () => pauseFor(guest, work, limitMs));
}

type PausedWork = (control: Qmp | undefined) => Promise<void>;

async function pauseFor(guest: RunningGuest, work: PausedWork, limitMs: number): Promise<number> {
  const control = controlOf(guest);
  const connection = await connect(guest, control);
  const notPaused = (error: unknown): never => {
    throw new DriverFailure('HostError', `${guest.name} could not be paused: ${describeError(error)}`, true);
  };
  try {
    if (!(await connection.runs().catch(notPaused))) return await work(connection.qmp).then(() => 0);
    // Record the pause on disk, so that the next n3xd can undo it.
    await guest.note('paused', true);
    const guard = await startGuard(connection.lines, control.undo, limitMs);
    const began = performance.now();
    let isPaused = false;
    try {
      await connection.pause(limitMs).catch(notPaused);
      isPaused = true;
      await work(connection.qmp);
      if (!guard.isWaiting()) {
        const message = `the snapshot took more than ${limitMs / 1000} s, so ${guest.name} has continued without it: stop it first, or take snapshots of single volumes`;
        throw new DriverFailure('HostError', message, false);
      }
    } finally {
      // If resuming fails, the undo guard sends the request, and waits longer for the answer.
      const isUndone =
        isPaused &&
        (await connection.resume().then(
          () => true,
          () => false,
        ));
      guard.end(isUndone);
      if (isUndone) await guest.note('paused', false);
    }
    return performance.now() - began;
  } finally {
    connection.lines.close();
  }
}

/** Resumes a guest that an earlier n3xd has paused. */
export async function resumeGuest(guest: Omit<RunningGuest, 'note'>): Promise<void> {
  const connection = await connect(guest, controlOf(guest));
  await connection.resume().finally(() => connection.lines.close());
}
