/**
 * Activates the new system of a change (one switch of this host to another NixOS system). The activation runs in a
 * separate service, which continues when n3xd is replaced. `change.sh` rolls the host back if the switch itself fails,
 * and describes the files of the change's record. This file checks the result: the link to the running system, and the
 * units.
 */

import { describeError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import type { PartOutcome } from '@n3x/core/ports/system';
import { childEnvironment, type Exec } from '../../base/exec.ts';
import { pause } from '../../base/waiting.ts';
import { clearOneShot, findBootLoader } from './boot-loader.ts';
import { type SystemPlaces, systemsOf } from './places.ts';
import type { ChangeRecord } from './record.ts';
import { runScript } from './script.ts';
import { SWITCH_UNIT, type Units } from './units.ts';

const POLL_MS = 500;
/** Times that a change may restart the host. More than one only happens when n3xd is ended before the restart. */
const REBOOTS_MAX = 3;
/** Time in ms in which a restart of the host must end n3xd. */
const REBOOT_MS = 600_000;
const SEE_LOGS = 'see `n3xctl rollout logs`';

/** What an activation needs. */
export interface ActivationHost {
  readonly places: SystemPlaces;
  readonly units: Units;
  readonly exec: Exec;
}

/**
 * Activates the system of an undecided change, or reboots the host into it. Resolves when that has ended or the change
 * was decided (kept or rolled back), with the result in the record. Any n3xd may continue what an earlier one has
 * begun.
 */
export async function activate(host: ActivationHost, record: ChangeRecord, signal: AbortSignal): Promise<void> {
  if ((await record.activated()) !== undefined) return;
  // `way` is `live` or `reboot`. A reboot into the same system needs no activation.
  const { from, to, way } = record.recorded;
  const isPlainRestart = way === 'reboot' && from === to;
  if (!isPlainRestart) {
    const hasBegun = await record.has('began');
    if (!hasBegun && !(await host.units.runs(SWITCH_UNIT))) await runScript(host, record, 'start');
    while (await host.units.runs(SWITCH_UNIT)) {
      if ((await record.decision()) !== 'open') return;
      await pause(POLL_MS, signal);
      signal.throwIfAborted();
    }
  }
  if ((await record.decision()) !== 'open') return;
  // A successful reboot ends n3xd, so a reboot that returns has failed.
  const outcome: PartOutcome =
    way === 'live'
      ? await liveOutcome(host, record)
      : { ok: false, message: await rebootProblem(host, record, signal) };
  await record.write('activated', JSON.stringify(outcome));
}

async function liveOutcome({ places, units }: ActivationHost, record: ChangeRecord): Promise<PartOutcome> {
  const { from, to } = record.recorded;
  const { running } = await systemsOf(places);
  if (running !== to && running !== from) return changedByOthers(running);
  const problem = await liveProblem(units, record, running);
  return { ok: problem === undefined, message: problem ?? '' };
}

/** What is wrong after a live activation. */
async function liveProblem(units: Units, record: ChangeRecord, running: string): Promise<string | undefined> {
  const { to, failed } = record.recorded;
  // The file `switched` has the exit code of switch-to-configuration. 4 means that some units or jobs have failed.
  const code = await record.text('switched');
  if (code === undefined) return `the activation was ended before it was complete: ${SEE_LOGS}`;
  if (running !== to) return `the new system refused to start (exit code ${code}): ${SEE_LOGS}`;
  // Services that systemd still restarts do not count yet. The checks look at them later.
  const failedNow = await units.failed();
  const broken = newFailuresMessage(failedNow, failed);
  if (broken !== undefined) return broken;
  if (code !== '0' && code !== '4') return `the activation failed in part (exit code ${code}): ${SEE_LOGS}`;
  // The script of an older n3xd writes no `failed` list, and does not look for failed jobs. So its exit code 4 means a
  // failed job, unless a failing unit explains it.
  if (code === '4' && !(await record.has('failed')) && failedNow.length + (await units.restarting()).length === 0) {
    return `a job of the switch to the new system failed: ${SEE_LOGS}`;
  }
  return stoppedUnitsMessage((await units.stopped(await record.active())).filter(({ isQueued }) => !isQueued));
}

/** Reboots the host into the new system for one boot. Resolves only when that is impossible, with the reason. */
async function rebootProblem(host: ActivationHost, record: ChangeRecord, signal: AbortSignal): Promise<string> {
  const { places, exec } = host;
  // `default` is the system that a boot starts until the change is kept.
  const { from, to, default: stays } = record.recorded;
  const restarts = Number((await record.text('restarts')) ?? '0');
  if (restarts >= REBOOTS_MAX) return `the host has restarted ${restarts} times, and the change did not continue`;
  await record.write('restarts', String(restarts + 1));
  if (from !== to) {
    const code = await record.text('switched');
    if (code !== '0') return `the new system could not be added to the boot menu: ${SEE_LOGS}`;
    // An n3xd that was ended before the restart may already have set the one-time boot entry.
    await clearOneShot(host);
    const loader = await findBootLoader(host, stays);
    if (typeof loader === 'string') return `the host cannot try the new system for one boot: ${loader}`;
    try {
      await loader.startOnce(to);
    } catch (error) {
      return `the host cannot try the new system for one boot: ${describeError(error)}`;
    }
    await record.write('once', loader.name);
  }
  const result = await exec(['systemctl', 'reboot', '-i'], {
    timeoutMs: 60_000,
    // Without this variable, a kernel that is loaded for kexec would start, and bypass the boot loader.
    env: childEnvironment({ PATH: places.path, SYSTEMCTL_SKIP_AUTO_KEXEC: '1' }),
  });
  if (result.code !== 0) return `the host refused to restart: ${result.stderr.trim()}`;
  await pause(REBOOT_MS, signal);
  signal.throwIfAborted();
  return `the host did not restart within ${REBOOT_MS / 60_000} min`;
}

/** The outcome for a system that is neither the previous nor the new one. */
export function changedByOthers(system: string): PartOutcome {
  return { ok: false, message: `somebody else has changed this host to ${system} meanwhile`, interrupted: 'changed' };
}

/** Returns a message that names the units which have newly failed, or undefined if there are none. */
export function newFailuresMessage(now: readonly string[], before: readonly string[]): string | undefined {
  return unitsMessage(
    'failed on the new system',
    now.filter((unit) => !before.includes(unit)),
  );
}

/**
 * Returns a message that names the units which ran before, and which the new system wants but does not run. Undefined
 * if there are none.
 */
export function stoppedUnitsMessage(stopped: readonly { readonly unit: string }[]): string | undefined {
  return unitsMessage(
    'no longer running on the new system',
    stopped.map(({ unit }) => unit),
  );
}

function unitsMessage(what: string, units: readonly string[]): string | undefined {
  return units.length === 0 ? undefined : `${what}: ${firstFew(units, 5)}`;
}
