/** Shuts the guests of a host down because the host goes down. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import type { DriverVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Marker } from '../microvm/marker.ts';
import type { FoundVm } from './adoption.ts';
import type { FrozenVms } from './frozen-vms.ts';
import type { Supervisor } from './supervise/supervisor.ts';

/** Shutdown time in seconds for a guest with an unknown spec when its host goes down. */
const STOP_SECONDS = 60;
/** Time limit in ms for its unit: a little longer than microvm.nix gives its units. */
const UNIT_STOP_MS = 180_000;

/** The parts of the driver that this needs. */
export interface GoingDown {
  readonly watched: readonly DriverVm[];
  readonly frozen: Pick<FrozenVms, 'has'>;
  readonly journal: JournalPort;
  findVms(): Promise<FoundVm[]>;
  marker(name: string): Promise<Marker>;
  supervisorOf(marker: Marker): Supervisor;
}

async function shutDown(host: GoingDown, name: string): Promise<void> {
  const timeoutSeconds = host.watched.find((vm) => vm.name === name)?.spec.stopTimeoutSeconds ?? STOP_SECONDS;
  const marker = await host.marker(name);
  const supervisor = host.supervisorOf(marker);
  // systemd stops its units itself. A frozen guest cannot answer.
  if (supervisor.kind === 'direct') await supervisor.stop(name, host.frozen.has(name) ? 0 : timeoutSeconds * 1000);
  const deadline = performance.now() + UNIT_STOP_MS;
  while ((await supervisor.inspect(name, marker)) !== undefined && performance.now() < deadline) await sleep(500);
}

/** Resolves once each guest has ended or is out of time. Returns whether none runs any more. */
export async function shutDownGuests(host: GoingDown): Promise<boolean> {
  const findRunning = async () => (await host.findVms()).filter(({ kind, pid }) => kind === 'managed' && pid !== null);
  const names = (await findRunning()).map(({ name }) => name);
  host.journal.log('info', 'microvm.hostGoesDown', { vms: names });
  for (const ended of await Promise.allSettled(names.map((name) => shutDown(host, name)))) {
    if (ended.status === 'rejected')
      host.journal.log('warn', 'microvm.notShutDown', { message: describeError(ended.reason) });
  }
  return (await findRunning()).length === 0;
}
