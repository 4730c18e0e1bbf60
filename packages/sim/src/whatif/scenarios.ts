/** What happens in a run for each kind of question. */
import type { Question } from '@n3x/core/api/whatif';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { RETURN_MS, SILENT_MS } from '@n3x/core/control/rollouts';
import { hostNames } from '@n3x/core/control/voters-note';
import { shouldRun } from '@n3x/core/forecast/forecast';
import { rolloutCommand } from '@n3x/core/machine/rollout/request';
import { nextTurn } from '@n3x/core/machine/rollout/turns';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { DRAIN_PARALLEL, isDraining } from '@n3x/core/model/host/drain';
import { isFinished, type Rollout } from '@n3x/core/model/rollout/rollout';
import { isTaken, isThrough, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import type { Run } from './run.ts';

/** How a run ended. */
export interface Ending {
  readonly text: string;
  readonly ok: boolean;
  /** Duration of a completed operation. */
  readonly tookMs?: number;
}

type Asked<T extends Question['type']> = Extract<Question, { type: T }>;

/** How long a reboot takes, in seconds. The cluster does not record it. */
export const REBOOT_SECONDS = [30, 90] as const;
/** How long a host has its profile in a question about that. */
export const SHAPED_SECONDS = 60;
/** Longest time in ms from the turn of a host to the death that the question asks for. */
const DEATH_WITHIN_MS = 10_000;

/** The ending of a run whose cluster survives the death of a host. */
export const GOES_ON: Ending = { text: 'the cluster goes on', ok: true };

function dies(run: Run, host: string): Ending {
  run.kill(host);
  run.settle();
  return GOES_ON;
}

function drains(run: Run, name: string): Ending {
  const startMs = run.nowMs;
  const drain = () => run.state.hostByName(name)?.drain;
  if (run.world.host(name) === undefined) run.kill(name);
  else run.track(name);
  if (!isDraining(drain())) run.send({ type: 'hostDrain', name, mode: 'drain', parallel: DRAIN_PARALLEL });
  const tookMs = run.settle() - startMs;
  return drain()?.outcome === 'drained'
    ? { text: 'the drain completes', ok: true, tookMs }
    : { text: 'the drain gets stuck', ok: false };
}

function updates(run: Run, { name, spec, rebuild, limits }: Asked<'updates'>): Ending {
  const startMs = run.nowMs;
  const set = () => run.state.table('vmset').get(name);
  run.send(
    set() === undefined
      ? { type: 'vmUpdate', name, spec, rebuild }
      : { type: 'vmSetUpdate', name, template: spec, rebuild, ...limits },
  );
  const vms = () => [...run.state.vms()].filter((vm) => shouldRun(vm) && (vm.memberOf?.set ?? vm.name) === name);
  const isBuilding = () =>
    vms().some(
      ({ revision, assignment, status }) =>
        revision?.state === 'pending' &&
        status.phase !== 'failed' &&
        run.world.hostById(assignment?.hostId) !== undefined,
    );
  const tookMs = run.settle(isBuilding) - startMs;
  const left = vms().find((vm) => vm.revision?.state === 'pending' || vm.memberOf?.template !== set()?.current);
  return left === undefined
    ? { text: 'the update completes', ok: true, tookMs }
    : { text: `the update gets stuck at ${left.name}`, ok: false };
}

/** The rollouts that are planned or under way. */
export function unfinishedRollouts(state: ClusterState): Rollout[] {
  return [...state.table('rollout').all()].filter((rollout) => !isFinished(rollout));
}

/** The rest of the unfinished rollout as a request, and what its hosts have found out. */
function restOfRollout(state: ClusterState): {
  request: NonNullable<Asked<'rollout'>['request']>;
  known: RolloutHost[];
} {
  const [open, other] = unfinishedRollouts(state);
  const known = [...state.table('rollouthost').all()].filter((part) => part.rollout === open?.name && !isThrough(part));
  if (open === undefined || other !== undefined || known.length === 0) {
    const problem = other === undefined ? 'no rollout has hosts left' : 'several rollouts are unfinished';
    throw new N3xError(ERROR_CODES.notFound, `${problem}: describe one with a file or with --flake`);
  }
  return { request: { ...open.spec, hosts: known.map(({ host }) => host), plan: false }, known };
}

/** Keeps each machine off for the time of a real reboot. */
function slowReboots(run: Run, timeoutSeconds: number): void {
  const { world, random } = run;
  const [least, most] = REBOOT_SECONDS;
  run.onPowerOff = ({ name }) => {
    // On a real host the time limit starts again after the boot. Here it runs from the power-off.
    const seconds = Math.min(least + random.below(most - least + 1), timeoutSeconds / 2);
    world.timeline.after(0, () => world.host(name)?.keepDown('process'));
    world.timeline.after(seconds * 1000, () => world.host(name)?.start());
  };
}

function rollout(run: Run, question: Asked<'rollout'>): Ending {
  const { request, known } = question.request
    ? { request: question.request, known: [] }
    : restOfRollout(run.original.state);
  for (const { id, system } of run.world.hosts) {
    system.sureWay = known.find(({ hostId }) => hostId === id)?.way ?? (question.live ? 'live' : 'reboot');
  }
  slowReboots(run, request.timeoutSeconds);
  const startMs = run.nowMs;
  const flake = request.flake === undefined ? undefined : 'sim:new.0';
  run.send(rolloutCommand(run.state, { ...request, flake, plan: false }));
  const parts = () => [...run.state.table('rollouthost').all()];
  const now = () => [...run.state.table('rollout').all()][0];
  let steps = '';
  let steppedMs = startMs;
  const isOver = (): boolean => {
    const next = parts()
      .map(({ step }) => step)
      .join();
    if (next !== steps) {
      steps = next;
      steppedMs = run.nowMs;
    }
    // It is stuck when every timer that could move it has run out.
    const replaceSeconds = run.state.cluster?.settings.replaceAfterSeconds ?? 0;
    const silentSeconds = request.timeoutSeconds + (SILENT_MS + RETURN_MS.reboot) / 1000;
    const turnSeconds = parts().some(isTaken) ? silentSeconds + request.drainSeconds : 0;
    const patienceMs = (request.soakSeconds + replaceSeconds + turnSeconds + REBOOT_SECONDS[1]) * 1000;
    return run.hasLostQuorum || now()?.state !== 'running' || run.nowMs - steppedMs > patienceMs;
  };
  if (question.lost !== undefined) {
    const turn = run.random.below(parts().length);
    run.until(() => isOver() || parts().filter((part) => isTaken(part) || isThrough(part)).length > turn);
    run.until(isOver, run.random.below(DEATH_WITHIN_MS));
    run.kill(question.lost);
  }
  run.until(isOver);
  const tookMs = run.nowMs - startMs;
  run.settle();
  const left = parts().filter(({ step }) => !['updated', 'unchanged', 'tried'].includes(step));
  const without = left.length === 0 ? '' : ` without ${hostNames(left.map(({ host }) => ({ name: host })))}`;
  if (now()?.state === 'done') return { text: `the rollout completes${without}`, ok: true, tookMs };
  if (now()?.state === 'paused') return { text: `the rollout pauses (${now()?.message})`, ok: false };
  const stuck = now();
  const next = stuck && nextTurn(run.state, stuck, 0, { lost: [], soaking: new Set() });
  return { text: `the rollout gets stuck${next && 'why' in next ? ` (${next.why})` : ''}`, ok: false };
}

/** The host has the profile for a while. Then the cluster recovers. */
function shaped(run: Run, question: Asked<'shaped'>): Ending {
  const lost = new Set<string>();
  let hasStopped = false;
  run.shape(question);
  run.until(() => {
    hasStopped ||= run.hasLostQuorum;
    for (const { id, name } of run.world.hosts) if (run.state.host(id)?.reachable === false) lost.add(name);
    return false;
  }, SHAPED_SECONDS * 1000);
  run.shape({ ...question, profile: 'default' });
  const isWhole = () => run.world.hosts.every(({ id }) => run.state.host(id)?.reachable);
  run.until(() => !run.hasLostQuorum && isWhole(), SHAPED_SECONDS * 1000);
  run.settle();
  if (hasStopped) return { text: 'the cluster loses its quorum meanwhile', ok: false };
  if (lost.size > 0) return { text: `the leader loses ${[...lost].sort().join(', ')} meanwhile`, ok: false };
  return run.fates().length > 0 ? { text: 'leases run out', ok: false } : GOES_ON;
}

function playOut(run: Run, question: Question): Ending {
  if (question.type === 'shaped') return shaped(run, question);
  if (question.type === 'updates') return updates(run, question);
  if (question.type === 'rollout') return rollout(run, question);
  return question.type === 'dies' ? dies(run, question.host) : drains(run, question.host);
}

/** Lets the event happen, and waits for its end. */
export function play(run: Run, question: Question): Ending {
  const ending = playOut(run, question);
  return run.hasLostQuorum ? { text: 'the cluster loses its quorum and stops', ok: false } : ending;
}
