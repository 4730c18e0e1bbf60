/**
 * Switches a running guest to its new build, in place of the stop and the start of an update. A timer in the guest
 * rolls the switch back unless the host tells the guest to keep it. In the phase `trial`, the new system is active and
 * that timer runs.
 *
 * The verdict on the new build (ready or failed) goes into the log as for any build, and the guest keeps the system
 * only after that. A failed build is rolled back as usual: the log restores the previous build, which is then the next
 * switch. `docs/internals/decisions/guest-switches.md` has the reasons.
 */
import { firstFew } from '../../base/first-few.ts';
import { lastReady } from '../../machine/vm/revisions.ts';
import { causesText, rebootCauses } from '../../machine/vm/spec-changes.ts';
import {
  activationSeconds,
  SWITCHING,
  selfRollbackSeconds,
  switchObstacle,
  switchSeconds,
} from '../../model/follow/switching.ts';
import { healthProbe } from '../../model/vm/care.ts';
import type { Probe } from '../../model/vm/health.ts';
import { buildGeneration, type Vm } from '../../model/vm/vm.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import type { ObservedSwitch, SwitchAction } from '../../ports/switch.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { newlyFailedText, runsBuild, verdictField } from './build-trial.ts';
import type { Seen } from './seen.ts';
import type { Step } from './step.ts';

/** Attempts at one build, after which the guest reboots instead. */
const ATTEMPTS_MAX = 3;
/** Time in ms to wait for the guest's last answer after its timer has run out. */
const ANSWER_MS = 30_000;
/** Maximum number of systemd units that a message names. */
const UNITS_NAMED = 3;

/** A VM with a process, and what the rules of a switch need to know. */
export interface SwitchTurn {
  readonly vm: Vm;
  readonly observed: ObservedVm;
  /** Its status without the switch. */
  readonly running: Seen;
  readonly backoff: BackoffView;
  readonly nowMs: number;
  readonly bootMs: number;
}

function waitingStep({ running }: SwitchTurn, message = 'switches to its new build'): Step {
  return { seen: running.phase === 'running' ? { ...running, reason: SWITCHING, message } : running };
}

/** Returns a step with `action`, or without it during its back-off. */
function actionStep(turn: SwitchTurn, action: SwitchAction): Step {
  const attempt = turn.backoff.attempt(action.name, action.type, purposeOf(action));
  return attempt === undefined || turn.nowMs >= attempt.notBeforeMs
    ? { ...waitingStep(turn), action }
    : waitingStep(turn);
}

/** How long, in ms, the guest has had for a switch. After a freeze it gets its whole time again. */
function elapsedMs({ observed, bootMs }: SwitchTurn, { sinceMs }: ObservedSwitch): number {
  return bootMs - Math.max(sinceMs, observed.thawedAtMs ?? sinceMs);
}

/** Whether the guest's timer must have fired, unless it was cancelled. */
function isOverdue(turn: SwitchTurn, last: ObservedSwitch): boolean {
  const { spec } = turn.vm;
  const seconds = selfRollbackSeconds(spec) + (last.phase === 'activating' ? activationSeconds(spec) : 0);
  return last.phase !== 'unknown' && elapsedMs(turn, last) >= seconds * 1000 + ANSWER_MS;
}

/**
 * Whether the log lets a guest keep the build of this generation. A failed build stays if there is nothing to roll back
 * to.
 */
function mayKeepBuild(vm: Vm, generation: number): boolean {
  if (generation === buildGeneration(vm)) return vm.revision?.state !== 'pending';
  return vm.revisions?.find((past) => past.generation === generation)?.outcome === 'ready';
}

/**
 * Returns the step that makes the guest keep a switch that the log allows, which cancels its timer. Undefined if there
 * is no such switch. This comes before the next build, or the guest could lose a system that the log counts as good.
 */
export function stepToKept(turn: SwitchTurn): Step | undefined {
  const { vm, observed } = turn;
  const last = observed.lastSwitch;
  if (last === undefined || !mayKeepBuild(vm, last.generation)) return undefined;
  const { phase, generation, attempt, isApproved, problem } = last;
  const hasPassed = phase === 'trial' && problem === undefined;
  if (hasPassed && !isApproved)
    return actionStep(turn, { type: 'keep', name: vm.name, uid: vm.uid, generation, attempt });
  // In the phase `unknown`, a new daemon has not heard from the guest yet.
  const mayPass = phase === 'unknown' || (phase === 'activating' && vm.revision?.state !== 'failed');
  return (hasPassed || mayPass) && !isOverdue(turn, last) ? waitingStep(turn) : undefined;
}

/** Names the changed settings that need a boot, as a clause to follow "because". Undefined if there are none. */
function changedSetting({ revisions = [], spec }: Vm): string | undefined {
  const causes = rebootCauses(lastReady(revisions)?.spec ?? spec, spec);
  return causes.length === 0 ? undefined : `the update changes its ${causesText(causes)}`;
}

/**
 * Returns the step that reports why the guest must reboot. Undefined once the cluster knows. It precedes the stop,
 * because the host's record of the cause ends with the process. The reported cause is a changed setting if there is
 * one, and otherwise `fallbackCause`.
 */
function beforeReboot({ vm, running }: SwitchTurn, fallbackCause: string): Step | undefined {
  const generation = buildGeneration(vm);
  if (vm.status.rebootCause?.generation === generation) return undefined;
  const message = changedSetting(vm) ?? fallbackCause;
  return { seen: { ...running, rebootCause: { generation, message: message.slice(0, 512) } } };
}

/** The step before a requested restart. Undefined if the stop may follow. */
export function beforeRestart(turn: SwitchTurn): Step | undefined {
  const { vm, observed } = turn;
  if (vm.spec.switch !== true || vm.revision?.state !== 'pending') return undefined;
  const hasCause = !runsBuild(vm, observed) || rebootCauses(vm.revisions?.at(-1)?.spec ?? vm.spec, vm.spec).length > 0;
  return hasCause ? beforeReboot(turn, 'a restart was requested') : undefined;
}

/**
 * Returns the probes that the guest must pass after a switch. The health probe is left out if it already fails, because
 * then it says nothing about the new system.
 */
function probesOf({ vm: { spec }, observed }: SwitchTurn): Probe[] {
  const readinessProbe = healthProbe({ readiness: spec.readiness });
  const specHealthProbe =
    observed.unhealthy === true || spec.health?.probe === undefined ? undefined : healthProbe(spec);
  return [readinessProbe, specHealthProbe].flatMap((probe) => probe ?? []);
}

/** Returns why the guest cannot switch and must reboot, if so. */
function obstacleOf({ vm, observed }: SwitchTurn): string | undefined {
  if (observed.runState !== undefined) return `its guest was paused (${observed.runState})`;
  // Check the changed settings too: they may need a boot even if the runners are compatible, because they are part of
  // the system.
  return switchObstacle(vm.spec) ?? changedSetting(vm) ?? (observed.ready ? undefined : 'its guest was not ready');
}

/** Begins the next attempt at the switch. `exhaustedCause` is the cause to report for the reboot if no attempt is left. */
function beginAttempt(turn: SwitchTurn, exhaustedCause: string): Step | undefined {
  const { vm, observed, backoff } = turn;
  const generation = buildGeneration(vm);
  const attempt = (observed.lastSwitch?.generation === generation ? observed.lastSwitch.attempt : 0) + 1;
  const action: SwitchAction = {
    type: 'switch',
    name: vm.name,
    uid: vm.uid,
    generation,
    attempt,
    activationSeconds: activationSeconds(vm.spec),
    timerSeconds: selfRollbackSeconds(vm.spec),
    probes: probesOf(turn),
    // An earlier build may lack a service that has come since.
    keepsPorts: vm.revision?.restores === undefined,
  };
  const { failure, attempts = 0 } = backoff.attempt(vm.name, 'switch', purposeOf(action)) ?? {};
  const cannotBegin = attempts >= ATTEMPTS_MAX || failure?.retriable === false;
  // Give up after too many switches to this build, or if this attempt's action keeps failing.
  const why =
    attempt > ATTEMPTS_MAX ? exhaustedCause : cannotBegin ? `its switch did not begin: ${failure?.message}` : undefined;
  const cause = obstacleOf(turn) ?? why;
  return cause === undefined ? actionStep(turn, action) : beforeReboot(turn, cause);
}

/**
 * Handles a failed switch. A new build is judged as failed, and so rolled back. Any other build has no better fallback,
 * so the guest reboots into it.
 */
function giveUp(turn: SwitchTurn, why: string): Step | undefined {
  const { vm } = turn;
  if (vm.revision?.state === 'pending' && vm.revision.restores === undefined)
    return { ...waitingStep(turn), ...verdictField(vm, 'failed', why) };
  return beforeReboot(turn, `its switch has failed: ${why}`);
}

function skippedText({ skipped = [] }: ObservedSwitch): string {
  if (skipped.length === 0) return '';
  return `NixOS leaves ${firstFew(skipped, UNITS_NAMED)} on the previous version until a restart`;
}

/**
 * Judges a switch that has no verdict yet: failed after a fault or a timeout, ready once all probes pass. `probeSaid`
 * is the error of a probe that has not passed.
 */
function judgeTrial(turn: SwitchTurn, last: ObservedSwitch): Step | undefined {
  const { vm } = turn;
  const { phase, problem, units, probeSaid } = last;
  const fault = (units && newlyFailedText(units.failed, units.failedBefore)) ?? problem;
  if (fault !== undefined) return giveUp(turn, fault);
  if (phase === 'trial' && probeSaid === undefined)
    return { ...waitingStep(turn), ...verdictField(vm, 'ready', skippedText(last)) };
  const seconds = phase === 'trial' ? switchSeconds(vm.spec) : activationSeconds(vm.spec);
  if (elapsedMs(turn, last) < seconds * 1000)
    return waitingStep(turn, probeSaid && `has switched, and waits: ${probeSaid}`);
  if (phase === 'trial') return giveUp(turn, `not ready ${seconds} s after its switch: ${probeSaid}`);
  return giveUp(
    turn,
    `the activation has not ended within ${seconds} s: if a service needs longer, raise --ready-timeout`,
  );
}

/** The step for a guest that does not run its installed build. Undefined if it must reboot for that. */
export function stepToSwitched(turn: SwitchTurn): Step | undefined {
  const { vm, observed } = turn;
  const last = observed.lastSwitch;
  // The decision for a reboot is final, or a guest that recovers would switch after all.
  if (vm.status.rebootCause?.generation === buildGeneration(vm)) return undefined;
  if (last?.generation !== buildGeneration(vm) || last.runner !== observed.currentRunner) {
    // A set may roll back to a template that lacks `switch`.
    const undoesSwitch = last !== undefined && last.phase !== 'kept' && vm.revision?.restores !== undefined;
    return vm.spec.switch === true || undoesSwitch
      ? beginAttempt(turn, 'its runner was replaced during the switch')
      : undefined;
  }
  const hasVerdict = mayKeepBuild(vm, last.generation);
  switch (last.phase) {
    case 'sending':
    case 'unknown':
    case 'kept':
      return waitingStep(turn);
    case 'interrupted':
      return beginAttempt(turn, 'n3xd stopped during each attempt to switch');
    case 'refused':
      return beforeReboot(turn, last.problem ?? 'its guest has refused the switch');
    case 'reverted':
      if (hasVerdict) return beginAttempt(turn, 'its guest rolled back each time before n3x could confirm the switch');
      return giveUp(turn, 'the guest rolled back by itself, because n3x did not confirm the switch in time');
    case 'activating':
    case 'trial':
      if (!hasVerdict) return judgeTrial(turn, last);
      return beforeReboot(turn, `its switch has failed: ${last.problem ?? 'the guest has not confirmed it'}`);
  }
}

/** The runner whose system a guest has switched to. Undefined if it runs the booted one, as far as the host knows. */
export function switchedRunnerOf({ lastSwitch: last, bootedRunner }: ObservedVm): string | undefined {
  const runner = last?.phase === 'trial' || last?.phase === 'kept' ? last.runner : last?.keptRunner;
  return runner === bootedRunner ? undefined : runner;
}
