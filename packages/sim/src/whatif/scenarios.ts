/**
 * Plays each kind of what-if question in a simulated run: a host's death, a drain, an update, a rollout, or traffic
 * shaping.
 */
import type { Question } from '@n3x/core/api/whatif';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { SILENT_MS, SWITCH_SILENCE_MS } from '@n3x/core/control/rollouts';
import { hostNames } from '@n3x/core/control/voters-note';
import { shouldRun } from '@n3x/core/forecast/forecast';
import { rolloutCommand } from '@n3x/core/machine/rollout/request';
import { nextTurn } from '@n3x/core/machine/rollout/turns';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { DRAIN_PARALLEL, isDraining } from '@n3x/core/model/host/drain';
import { isFinished, type Rollout } from '@n3x/core/model/rollout/rollout';
import { isHostDone, isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import type { Run } from './run.ts';

/** How a run ended. */
export interface Ending {
  readonly text: string;
  readonly ok: boolean;
  /** Duration of a completed operation. */
  readonly tookMs?: number;
}

type QuestionOf<T extends Question['type']> = Extract<Question, { type: T }>;

/** How long a reboot takes, in seconds. The cluster does not record it. */
export const REBOOT_SECONDS = [30, 90] as const;
/** How long a host's link stays shaped in a `shaped` question. */
export const SHAPED_SECONDS = 60;
/**
 * For a rollout that loses a host: the maximum time in ms from the start of a randomly chosen host's turn to that loss.
 */
const DEATH_WITHIN_MS = 10_000;

/** The ending of a run whose cluster survives the death of a host. */
export const GOES_ON: Ending = { text: 'the cluster goes on', ok: true };

function playDeath(run: Run, host: string): Ending {
  run.kill(host);
  run.settle();
  return GOES_ON;
}

function playDrain(run: Run, name: string): Ending {
  const startMs = run.nowMs;
  const drain = () => run.state.hostByName(name)?.drain;
  // A host that is already unreachable has no machine in the twin, so treat it as dead.
  if (run.world.host(name) === undefined) run.kill(name);
  else run.track(name);
  if (!isDraining(drain())) run.send({ type: 'hostDrain', name, mode: 'drain', parallel: DRAIN_PARALLEL });
  const tookMs = run.settle() - startMs;
  return drain()?.outcome === 'drained'
    ? { text: 'the drain completes', ok: true, tookMs }
    : { text: 'the drain gets stuck', ok: false };
}

function playUpdate(run: Run, { name, spec, rebuild, limits }: QuestionOf<'updates'>): Ending {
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
  const outdated = vms().find((vm) => vm.revision?.state === 'pending' || vm.memberOf?.template !== set()?.current);
  return outdated === undefined
    ? { text: 'the update completes', ok: true, tookMs }
    : { text: `the update gets stuck at ${outdated.name}`, ok: false };
}

/** The rollouts that are planned or under way. */
export function unfinishedRollouts(state: ClusterState): Rollout[] {
  return [...state.table('rollout').all()].filter((rollout) => !isFinished(rollout));
}

/**
 * Converts the remainder of the one unfinished rollout into a new request. `known` holds the records of the remaining
 * hosts, with what they have already found out. Throws if there is no such rollout, or several.
 */
function restOfRollout(state: ClusterState): {
  request: NonNullable<QuestionOf<'rollout'>['request']>;
  known: RolloutHost[];
} {
  const [unfinished, other] = unfinishedRollouts(state);
  const known = [...state.table('rollouthost').all()].filter(
    (rolloutHost) => rolloutHost.rollout === unfinished?.name && !isHostDone(rolloutHost),
  );
  if (unfinished === undefined || other !== undefined || known.length === 0) {
    const problem = other === undefined ? 'no rollout has hosts left' : 'several rollouts are unfinished';
    throw new N3xError(ERROR_CODES.notFound, `${problem}: describe one with a file or with --flake`);
  }
  return { request: { ...unfinished.spec, hosts: known.map(({ host }) => host), plan: false }, known };
}

/** Keeps each machine off for the time of a real reboot. */
function slowReboots(run: Run, timeoutSeconds: number): void {
  const { world, random } = run;
  const [minSeconds, maxSeconds] = REBOOT_SECONDS;
  run.onPowerOff = ({ name }) => {
    // On a real host the time limit starts again after the boot. Here it runs from the power-off.
    const seconds = Math.min(minSeconds + random.below(maxSeconds - minSeconds + 1), timeoutSeconds / 2);
    world.timeline.after(0, () => world.host(name)?.keepDown('process'));
    world.timeline.after(seconds * 1000, () => world.host(name)?.start());
  };
}

function playRollout(run: Run, question: QuestionOf<'rollout'>): Ending {
  const { request, known } = question.request
    ? { request: question.request, known: [] }
    : restOfRollout(run.original.state);
  // Each host activates its new system live or by a reboot: as it has already found out, or else as the question says.
  for (const { id, system } of run.world.hosts) {
    system.forcedMode = known.find(({ hostId }) => hostId === id)?.way ?? (question.live ? 'live' : 'reboot');
  }
  slowReboots(run, request.timeoutSeconds);
  const startMs = run.nowMs;
  const flake = request.flake === undefined ? undefined : 'sim:new.0';
  run.send(rolloutCommand(run.state, { ...request, flake, plan: false }));
  const rolloutHosts = () => [...run.state.table('rollouthost').all()];
  const currentRollout = () => [...run.state.table('rollout').all()][0];
  let lastSteps = '';
  let lastProgressMs = startMs;
  const isOver = (): boolean => {
    const next = rolloutHosts()
      .map(({ step }) => step)
      .join();
    if (next !== lastSteps) {
      lastSteps = next;
      lastProgressMs = run.nowMs;
    }
    // The rollout is stuck when every timer that could advance it has run out.
    const replaceSeconds = run.state.cluster?.settings.replaceAfterSeconds ?? 0;
    const silentSeconds = request.timeoutSeconds + (SILENT_MS + SWITCH_SILENCE_MS.reboot) / 1000;
    const turnSeconds = rolloutHosts().some(isTaken) ? silentSeconds + request.drainSeconds : 0;
    const stuckAfterMs = (request.soakSeconds + replaceSeconds + turnSeconds + REBOOT_SECONDS[1]) * 1000;
    return run.hasLostQuorum || currentRollout()?.state !== 'running' || run.nowMs - lastProgressMs > stuckAfterMs;
  };
  if (question.lost !== undefined) {
    const turn = run.random.below(rolloutHosts().length);
    run.until(
      () =>
        isOver() ||
        rolloutHosts().filter((rolloutHost) => isTaken(rolloutHost) || isHostDone(rolloutHost)).length > turn,
    );
    run.until(isOver, run.random.below(DEATH_WITHIN_MS));
    run.kill(question.lost);
  }
  run.until(isOver);
  const tookMs = run.nowMs - startMs;
  run.settle();
  const notUpdated = rolloutHosts().filter(({ step }) => !['updated', 'unchanged', 'tried'].includes(step));
  const without =
    notUpdated.length === 0 ? '' : ` without ${hostNames(notUpdated.map(({ host }) => ({ name: host })))}`;
  if (currentRollout()?.state === 'done') return { text: `the rollout completes${without}`, ok: true, tookMs };
  if (currentRollout()?.state === 'paused')
    return { text: `the rollout pauses (${currentRollout()?.message})`, ok: false };
  const stuck = currentRollout();
  const next = stuck && nextTurn(run.state, stuck, 0, { lost: [], soaking: new Set() });
  return { text: `the rollout gets stuck${next && 'why' in next ? ` (${next.why})` : ''}`, ok: false };
}

/** Applies the link profile to the host for a while. Then removes it and lets the cluster recover. */
function playShaping(run: Run, question: QuestionOf<'shaped'>): Ending {
  const lost = new Set<string>();
  let quorumWasLost = false;
  run.shape(question);
  run.until(() => {
    quorumWasLost ||= run.hasLostQuorum;
    for (const { id, name } of run.world.hosts) if (run.state.host(id)?.reachable === false) lost.add(name);
    return false;
  }, SHAPED_SECONDS * 1000);
  run.shape({ ...question, profile: 'default' });
  const allReachable = () => run.world.hosts.every(({ id }) => run.state.host(id)?.reachable);
  run.until(() => !run.hasLostQuorum && allReachable(), SHAPED_SECONDS * 1000);
  run.settle();
  if (quorumWasLost) return { text: 'the cluster loses its quorum meanwhile', ok: false };
  if (lost.size > 0) return { text: `the leader loses ${[...lost].sort().join(', ')} meanwhile`, ok: false };
  return run.fates().length > 0 ? { text: 'leases run out', ok: false } : GOES_ON;
}

function playByType(run: Run, question: Question): Ending {
  if (question.type === 'shaped') return playShaping(run, question);
  if (question.type === 'updates') return playUpdate(run, question);
  if (question.type === 'rollout') return playRollout(run, question);
  return question.type === 'dies' ? playDeath(run, question.host) : playDrain(run, question.host);
}

/** Simulates the question's event, and returns how the run ended. */
export function play(run: Run, question: Question): Ending {
  const ending = playByType(run, question);
  return run.hasLostQuorum ? { text: 'the cluster loses its quorum and stops', ok: false } : ending;
}
