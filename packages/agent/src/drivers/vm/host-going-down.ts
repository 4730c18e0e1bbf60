/**
 * Shuts down the guests of a host when the host itself shuts down. It follows the `ShutdownOrder` from the daemon's
 * main loop: `held` names the guests that must wait for others, and `staysUp` says that other hosts still need this one
 * for their quorum.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { STOP_WAIT_MAX_SECONDS } from '@n3x/core/machine/start-order/graph';
import { IMAGE_VM_TIMEOUTS } from '@n3x/core/model/vm/boot-limits';
import type { DriverVm, ShutdownOrder } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Marker } from '../microvm/marker.ts';
import type { FoundVm } from './adoption.ts';
import type { FrozenVms } from './frozen-vms.ts';
import type { Supervisor } from './supervise/supervisor.ts';
import { unitStopSeconds } from './supervise/unit-drop-in.ts';

/** Shutdown time in seconds for a guest with an unknown spec when its host goes down. It may be a whole system. */
const DEFAULT_STOP_SECONDS = IMAGE_VM_TIMEOUTS.stopTimeoutSeconds;
/** Time in ms that a unit may take beyond its own limit. */
const UNIT_LATE_MS = 30_000;
/** Time in ms that an action in progress may take to end. */
const ACTION_END_MS = 10_000;
/** Time in ms between two checks of the shutdown order. */
const ORDER_POLL_MS = 100;

/** The parts of the driver that this needs. */
export interface ShutdownContext {
  /** The VMs whose specs the driver knows. */
  readonly watched: readonly DriverVm[];
  readonly frozen: Pick<FrozenVms, 'has'>;
  readonly journal: JournalPort;
  /** Returns the loop's latest shutdown order. */
  order(): ShutdownOrder;
  /** Tells the loop that a guest has ended. */
  ended(): void;
  /** Resolves once no action is in progress. */
  idle(): Promise<unknown>;
  findVms(): Promise<FoundVm[]>;
  /** Reads n3x's record of a managed VM. */
  marker(name: string): Promise<Marker>;
  supervisorOf(marker: Marker): Supervisor;
}

/**
 * Waits while `mustWait` holds for the shutdown order. The loop limits each wait itself, so the deadline here only
 * covers a loop that no longer runs.
 */
async function waitWhile(
  host: ShutdownContext,
  sinceMs: number,
  mustWait: (order: ShutdownOrder) => boolean,
): Promise<void> {
  const deadline = sinceMs + STOP_WAIT_MAX_SECONDS * 1000 + ACTION_END_MS;
  while (mustWait(host.order()) && performance.now() < deadline) await sleep(ORDER_POLL_MS);
}

async function shutDown(host: ShutdownContext, name: string, sinceMs: number): Promise<void> {
  await waitWhile(host, sinceMs, ({ held }) => held.includes(name));
  const timeoutSeconds = host.watched.find((vm) => vm.name === name)?.spec.stopTimeoutSeconds ?? DEFAULT_STOP_SECONDS;
  const marker = await host.marker(name);
  const supervisor = host.supervisorOf(marker);
  // systemd stops its units itself, so only a directly started VM is stopped here. A frozen guest cannot answer, so it
  // gets no time.
  if (supervisor.kind === 'direct') await supervisor.stop(name, host.frozen.has(name) ? 0 : timeoutSeconds * 1000);
  const deadline = performance.now() + unitStopSeconds(timeoutSeconds) * 1000 + UNIT_LATE_MS;
  while ((await supervisor.inspect(name, marker)) !== undefined && performance.now() < deadline) await sleep(500);
  host.ended();
}

/**
 * Resolves once each guest has ended or is out of time, and other hosts no longer need this host. Returns whether no
 * guest runs, and none can start any more.
 */
export async function shutDownGuests(host: ShutdownContext): Promise<boolean> {
  const findRunning = async () => (await host.findVms()).filter(({ kind, pid }) => kind === 'managed' && pid !== null);
  const sinceMs = performance.now();
  const asked = new Set<string>();
  const shutDownAll = async (): Promise<void> => {
    const names = (await findRunning()).map(({ name }) => name).filter((name) => !asked.has(name));
    for (const name of names) asked.add(name);
    if (names.length > 0) host.journal.log('info', 'microvm.hostGoesDown', { vms: names });
    for (const ended of await Promise.allSettled(names.map((name) => shutDown(host, name, sinceMs)))) {
      if (ended.status === 'fulfilled') continue;
      host.journal.log('warn', 'microvm.notShutDown', { message: describeError(ended.reason) });
    }
  };
  await shutDownAll();
  // A start that was under way may have created another process, so wait for all actions, and shut down again.
  const isIdle = await Promise.race([host.idle().then(() => true), sleep(ACTION_END_MS, false, { ref: false })]);
  await shutDownAll();
  await waitWhile(host, sinceMs, ({ staysUp }) => staysUp);
  return isIdle && (await findRunning()).length === 0;
}
