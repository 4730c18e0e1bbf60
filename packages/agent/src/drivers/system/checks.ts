/**
 * Checks the health of a host after a change (one switch to another NixOS system): runs the rollout's checks, and looks
 * for units that have failed or stopped.
 */
import type { RolloutCheck } from '@n3x/core/model/rollout/rollout';
import type { PartOutcome } from '@n3x/core/ports/system';
import { childEnvironment, type Exec, ownHome } from '../../base/exec.ts';
import { pause } from '../../base/waiting.ts';
import { changedByOthers, newFailuresMessage, stoppedUnitsMessage } from './activation.ts';
import { type SystemPlaces, systemsOf } from './places.ts';
import type { ChangeRecord } from './record.ts';
import { logToJournal } from './rollout-log.ts';
import { type Units, whatWentWrong } from './units.ts';

/** Time limit in ms for one request or program. */
const CHECK_TIMEOUT_MS = 30_000;
/** Time in ms between two rounds. */
const PAUSE_MS = 1_000;
/** Rounds in a row that must pass: a service that crashes is active for a moment between two restarts. */
const REQUIRED_ROUNDS = 3;

/** What the checks need. */
export interface CheckedHost {
  readonly places: SystemPlaces;
  readonly units: Units;
  readonly exec: Exec;
}

/**
 * Repeats all checks until they pass, and resolves with the result. Undefined when the change was kept or rolled back
 * meanwhile. This has no time limit of its own, because the guard service rolls the change back at its deadline.
 */
export async function checkHost(
  host: CheckedHost,
  record: ChangeRecord,
  checks: readonly RolloutCheck[],
  signal: AbortSignal,
): Promise<PartOutcome | undefined> {
  let passedRounds = 0;
  let lastLoggedProblem = '';
  const { createdIndex } = record.recorded;
  const missing = await missingUnit(host, checks);
  if (missing !== undefined) return { ok: false, message: missing };
  while ((await record.decision()) === 'open') {
    signal.throwIfAborted();
    // `next` is the system that the next boot starts. It must be the recorded default or the new system.
    const { running, next } = await systemsOf(host.places);
    const { to, default: stays } = record.recorded;
    if (running !== to) return changedByOthers(running);
    if (next !== stays && next !== to) return changedByOthers(next);
    const problem =
      (await firstProblem(host, record.recorded.failed, checks, signal)) ??
      stoppedUnitsMessage(await host.units.stopped(await record.active()));
    passedRounds = problem === undefined ? passedRounds + 1 : 0;
    if (passedRounds === REQUIRED_ROUNDS) {
      await logToJournal(host, createdIndex, 'the checks passed');
      // If the guard still rolls back from here on, that is because the cluster has not confirmed the change.
      await record.write('reason', 'the checks passed, but the cluster did not allow the new system in time');
      return { ok: true, message: '' };
    }
    if (problem !== undefined && problem !== lastLoggedProblem) {
      lastLoggedProblem = problem;
      await logToJournal(host, createdIndex, `not healthy yet: ${problem}`);
      // If the guard rolls the change back, it keeps this reason.
      if ((await record.decision()) === 'open')
        await record.write('reason', `the checks did not pass in time: ${problem}`);
    }
    await pause(PAUSE_MS, signal);
  }
  return undefined;
}

/**
 * Checks a host that already runs its new system. Resolves with the problem if it persists through all rounds, and
 * otherwise with undefined. `failedBefore` lists the units that had failed already, which are ignored.
 */
export async function recheckHost(
  host: CheckedHost,
  failedBefore: readonly string[],
  checks: readonly RolloutCheck[],
  signal: AbortSignal,
): Promise<string | undefined> {
  let problem: string | undefined;
  for (let round = 0; round < REQUIRED_ROUNDS; round++) {
    problem = await firstProblem(host, failedBefore, checks, signal);
    if (problem === undefined) return undefined;
    await pause(PAUSE_MS, signal);
    signal.throwIfAborted();
  }
  return problem;
}

/** Names a unit that must be active, and that the new system does not have. */
async function missingUnit({ units }: CheckedHost, checks: readonly RolloutCheck[]): Promise<string | undefined> {
  for (const check of checks) {
    if (check.type !== 'unit' || (await units.show(check.unit, 'LoadState')).trim() !== 'not-found') continue;
    return `the new system has no ${check.unit}`;
  }
  return undefined;
}

async function firstProblem(
  { units, places, exec }: CheckedHost,
  failedBefore: readonly string[],
  checks: readonly RolloutCheck[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const failed = [...(await units.failed()), ...(await units.restarting())];
  const broken = newFailuresMessage(failed, failedBefore) ?? (await daemonProblem(units));
  if (broken !== undefined) return broken;
  for (const check of checks) {
    const problem = await problemOf(check, { units, places, exec }, signal);
    if (problem !== undefined) return problem.replace(/\s*\n\s*/g, ' ').slice(0, 512);
  }
  return undefined;
}

/** Returns a problem if systemd still has to replace this n3xd, or would not start it again. */
async function daemonProblem(units: Units): Promise<string | undefined> {
  if (!(await units.runs('n3xd.service'))) return undefined;
  if ((await units.show('n3xd.service', 'LoadState')).trim() !== 'loaded') return 'the new system has no n3xd.service';
  const job = (await units.show('n3xd.service', 'Job')).trim();
  return job === '' || job === '0' ? undefined : 'n3xd.service is about to be restarted';
}

async function problemOf(check: RolloutCheck, host: CheckedHost, signal: AbortSignal): Promise<string | undefined> {
  switch (check.type) {
    case 'unit': {
      const state = await host.units.state(check.unit);
      return state === 'active' ? undefined : `${check.unit} is ${state}`;
    }
    case 'http':
      return await httpProblem(check.url, signal);
    case 'command': {
      const [program = '', ...args] = check.argv;
      const env = childEnvironment({ PATH: host.places.path, HOME: ownHome() });
      const result = await host.exec([program, ...args], { timeoutMs: CHECK_TIMEOUT_MS, env, signal });
      return result.code === 0 ? undefined : `${check.argv.join(' ')}: ${whatWentWrong(result)}`;
    }
  }
}

async function httpProblem(url: string, signal: AbortSignal): Promise<string | undefined> {
  try {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(CHECK_TIMEOUT_MS)]);
    const response = await fetch(url, { redirect: 'manual', signal: limit });
    await response.body?.cancel();
    return response.status >= 200 && response.status < 400 ? undefined : `${url} answers ${response.status}`;
  } catch (error) {
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    return `${url} does not answer: ${cause instanceof Error ? cause.message : String(cause)}`;
  }
}
