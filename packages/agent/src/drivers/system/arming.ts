/**
 * Arms a change of this host's system: protects the old and new systems from garbage collection, writes the change's
 * record, and starts the guard. The guard is a service that rolls the host back unless the change is confirmed in time.
 */

import { join } from 'node:path';
import type { SystemChange } from '@n3x/core/ports/system';
import { bootId, bootMs } from '../../base/boot-clock.ts';
import { mkdir, readdir, realpath, rename, rm, symlink } from '../../base/disk.ts';
import { childEnvironment, type Exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists, unlessMissing } from '../../base/files.ts';
import { type SystemPlaces, systemsOf } from './places.ts';
import { ChangeRecord } from './record.ts';
import { runScript } from './script.ts';
import { GUARD_UNIT, type Units } from './units.ts';

const CALL_TIMEOUT_MS = 60_000;

/** What arming needs. */
export interface ArmedHost {
  readonly places: SystemPlaces;
  readonly units: Units;
  readonly exec: Exec;
}

/** The directory of the links that protect the systems of a change from garbage collection. */
function rootsOf({ gcroots }: SystemPlaces): string {
  return join(gcroots, 'n3x-rollout');
}

/**
 * The link that protects the previous system from garbage collection after a change, for as long as its rollout may
 * roll the host back.
 */
export function rollbackRootOf({ gcroots }: SystemPlaces): string {
  return join(gcroots, 'n3x-way-back');
}

/**
 * Arms a change. The running system is not touched. Rejects with a `DriverFailure` that is not retriable when the change
 * can never begin. A failure leaves no record.
 */
export async function arm(host: ArmedHost, change: SystemChange): Promise<void> {
  const { places, units } = host;
  const found = await ChangeRecord.read(places);
  // The token identifies a change, so this one is armed already.
  if (found?.recorded.token === change.token && (await units.runs(GUARD_UNIT))) return;
  if (found !== undefined) throw new Error('another system change is already recorded on this host');
  // `next` is the system that the next boot would start.
  const { running, next } = await systemsOf(places);
  if (running !== change.from) {
    throw new DriverFailure('HostError', `somebody else has changed this host to ${running}`, false);
  }
  await protect(host, [change.from, change.to, next]);
  await mkdir(places.directory, { recursive: true, mode: 0o700 });
  // After a failed trial boot, the host must start the system that it runs now.
  const goesBackTo = (await isSpecialisation(change.from, next)) ? next : change.from;
  const boot = { default: change.way === 'reboot' ? goesBackTo : next, since: await bootId() };
  const record = await ChangeRecord.create(places, change, await units.before(), boot);
  try {
    const deadline = Math.ceil(bootMs() / 1000) + change.timeoutSeconds;
    await runScript(host, record, 'arm', String(deadline));
    if (!(await units.runs(GUARD_UNIT))) throw new Error(`${GUARD_UNIT} ended at once`);
  } catch (error) {
    await record.remove();
    throw error;
  }
}

/**
 * Whether a system is a NixOS specialisation of `parent`. The parent must then stay in the profile, or its
 * specialisations disappear.
 */
async function isSpecialisation(system: string, parent: string): Promise<boolean> {
  const directory = join(parent, 'specialisation');
  if (!(await exists(directory))) return false;
  const all = await Promise.all((await readdir(directory)).map((name) => realpath(join(directory, name))));
  return all.includes(system);
}

/**
 * Makes the systems garbage collection roots, named by their position in the list. Rejects if one is no longer in the
 * store.
 */
async function protect({ places, exec }: ArmedHost, systems: readonly string[]): Promise<void> {
  const directory = rootsOf(places);
  await mkdir(directory, { recursive: true });
  for (const [at, system] of systems.entries()) {
    const link = join(directory, String(at));
    await rm(`${link}.new`, { force: true });
    await symlink(system, `${link}.new`);
    await rename(`${link}.new`, link);
  }
  // Check the systems only now that their links exist, so that no garbage collection can remove them after the check.
  const env = childEnvironment({ PATH: places.path });
  const { code } = await exec(['nix-store', '--check-validity', ...systems], { timeoutMs: CALL_TIMEOUT_MS, env });
  if (code === 0) return;
  const message =
    'a system of this change is no longer in the store of this host, perhaps after a garbage collection: roll out the configuration that you want';
  throw new DriverFailure('NotBuilt', message, false);
}

/**
 * Removes the record of a finished change, and its garbage collection roots. If the change was kept, the previous
 * system stays protected for a rollback.
 */
export async function forgetChange(places: SystemPlaces, record: ChangeRecord): Promise<void> {
  // The link `0` points at the previous system. An earlier call may have moved it already.
  if ((await record.decision()) === 'keep')
    await unlessMissing(rename(join(rootsOf(places), '0'), rollbackRootOf(places)));
  await rm(rootsOf(places), { recursive: true, force: true });
  await rm(join(places.directory, 'build', 'result'), { force: true });
  await record.remove();
}
