/**
 * Reports the daemon's state to systemd (sd_notify(3)). Node has no Unix datagram sockets, so this uses
 * `systemd-notify`, which exists on every systemd host and reports on behalf of its parent process.
 */
import { childEnvironment, type Exec, exec } from '../base/exec.ts';
import type { Journal } from './journal.ts';

/** The states that n3xd reports, in the syntax of sd_notify(3). */
export type ServiceState = 'READY=1' | 'STOPPING=1' | 'RELOADING=1' | 'WATCHDOG=1';

/** How much more time each request gives during a long start or stop, and the interval between requests, in ms. */
const EXTENSION_MS = 60_000;
const EXTEND_EVERY_MS = 15_000;
/**
 * Time limit in ms for `systemd-notify`. It may start slowly on a busy host, and must not be killed while systemd still
 * waits for its message.
 */
const CALL_TIMEOUT_MS = 60_000;

/** What a notification needs. Tests may replace `exec`, and the `environment` in which systemd passes its settings. */
export interface ServiceManager {
  readonly journal: Pick<Journal, 'log'>;
  readonly exec?: Exec;
  readonly environment?: NodeJS.ProcessEnv;
}

/** Reports a state if systemd started the daemon with a notification socket. Otherwise does nothing. */
export async function notifyService(state: ServiceState, manager: ServiceManager): Promise<void> {
  await sendNotification(
    state === 'RELOADING=1' ? [state, `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`] : [state],
    manager,
  );
}

/** Repeatedly asks for more time during a long start or stop, until the returned function is called. */
export function keepExtendingTimeout(manager: ServiceManager): () => void {
  const requestMoreTime = () => void sendNotification([`EXTEND_TIMEOUT_USEC=${EXTENSION_MS * 1000}`], manager);
  const timer = setInterval(requestMoreTime, EXTEND_EVERY_MS).unref();
  return () => clearInterval(timer);
}

/**
 * Sends systemd a sign of life as often as the unit's `WatchdogSec=` requires, until the returned function is called.
 * systemd restarts a daemon that hangs.
 */
export function serveWatchdog(manager: ServiceManager): () => void {
  const { WATCHDOG_USEC, WATCHDOG_PID } = manager.environment ?? process.env;
  const periodMs = Number(WATCHDOG_USEC) / 1000;
  const isOurs = WATCHDOG_PID === undefined || Number(WATCHDOG_PID) === process.pid;
  const timer =
    periodMs > 0 && isOurs
      ? setInterval(() => void notifyService('WATCHDOG=1', manager), periodMs / 3).unref()
      : undefined;
  return () => clearInterval(timer);
}

async function sendNotification(assignments: readonly string[], manager: ServiceManager): Promise<void> {
  const socket = (manager.environment ?? process.env)['NOTIFY_SOCKET'];
  if (socket === undefined) return;
  // Other programs do not inherit the socket, but this one must report on behalf of the daemon.
  const env = childEnvironment({ NOTIFY_SOCKET: socket });
  const result = await (manager.exec ?? exec)(['systemd-notify', ...assignments], { env, timeoutMs: CALL_TIMEOUT_MS });
  if (result.code === 0) return;
  const timeoutMessage = result.timedOut ? `systemd-notify did not end within ${CALL_TIMEOUT_MS / 1000} s` : undefined;
  const message = result.spawnError ?? timeoutMessage ?? result.stderr.trim();
  manager.journal.log('warn', 'daemon.notifyFailed', { state: assignments[0], message });
}
