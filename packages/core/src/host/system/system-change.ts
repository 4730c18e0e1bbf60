/**
 * Decides the next step of this host in a rollout, by comparing what the cluster allows with the record of the change
 * on the host's disk. Everything follows from these two, so n3xd may exit at any moment, and continues after a restart.
 *
 * A change is "armed" with a timer that rolls the host back. The host keeps a new system only after the log has allowed
 * it. If the log cannot be reached in time, the timer fires. So the cluster may have allowed a system that the host did
 * not keep, and only the host's final report tells what happened.
 *
 * A change's `token` is the log index that allowed it. `back` means a rollback, `commit` makes a kept system the boot
 * default, and `ill` means that an updated host fails its checks.
 */

import type { RolloutReport } from '../../machine/rollout/commands.ts';
import { isQueuedBuilder } from '../../machine/rollout/fleet.ts';
import { awaitsTurn, followOf, isUnattended } from '../../machine/rollout/followed.ts';
import { hostOf } from '../../machine/rollout/guard.ts';
import { revisionStep } from '../../machine/rollout/revision.ts';
import { activeRolloutOf } from '../../machine/rollout/rollout.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isFinished, type Rollout } from '../../model/rollout/rollout.ts';
import type { RolloutHost } from '../../model/rollout/rollout-host.ts';
import type {
  BuiltSystem,
  Interruption,
  ObservedChange,
  ObservedSystem,
  SystemAction,
  SystemChange,
} from '../../ports/system.ts';
import { afterChange, beforeChange, leaveTurn } from './hooks.ts';

/** The next step: an action on the host, or a report to the cluster. */
export type SystemStep =
  | { readonly type: 'act'; readonly action: SystemAction }
  | { readonly type: 'report'; readonly rollout: Rollout; readonly report: RolloutReport };

function act(action: SystemAction): SystemStep {
  return { type: 'act', action };
}

/** Ends a change that the cluster no longer knows, or whose end it has recorded. */
function cleanUp({ token, decision, isOver }: ObservedChange): SystemStep {
  if (isOver) return act({ type: 'forget', token });
  if (decision === 'keep') return act({ type: 'commit', token });
  return act({ type: 'back', token, reason: 'the rollout has ended without this host', interrupted: 'aborted' });
}

/**
 * Returns the step that builds the system. With `mustLock`, it locks the flake and reports that instead, so that all
 * hosts build the same revision even if the branch moves.
 */
function lockOrBuildStep(rollout: Rollout, { locked }: ObservedSystem, mustLock: boolean): SystemStep {
  const { name, createdIndex, spec } = rollout;
  const flake = rollout.locked ?? spec.flake;
  if (flake === undefined || !mustLock) {
    return act({ type: 'build', name, createdIndex, spec: flake === undefined ? spec : { ...spec, flake } });
  }
  if (locked?.createdIndex !== createdIndex) return act({ type: 'lock', createdIndex, flake });
  return { type: 'report', rollout, report: { type: 'locked', flake: locked.flake } };
}

/** The host's build for a rollout, unless somebody has switched the host since. */
function builtFor({ createdIndex }: Rollout, { built, running }: ObservedSystem): BuiltSystem | undefined {
  return built?.createdIndex === createdIndex && (built.from ?? running) === running ? built : undefined;
}

/** Returns the step of a host that must build the new system: wait, build, or report the result. */
function whileBuilding(
  state: ClusterState,
  rollout: Rollout,
  rolloutHost: RolloutHost,
  system: ObservedSystem,
): SystemStep | undefined {
  const { running, next } = system;
  const built = builtFor(rollout, system);
  if (built === undefined && isQueuedBuilder(state, rollout, rolloutHost.hostId)) return undefined;
  const flakeStep = revisionStep(state, rollout, rolloutHost.hostId);
  if (flakeStep === 'wait') return undefined;
  if (built === undefined) return lockOrBuildStep(rollout, system, flakeStep === 'lock');
  const { to, way, message } = built;
  const { action } = rollout.spec;
  // A follow's rollout retries a transient failure by itself. Report the failure first, and then build again.
  if (built.retriable && isUnattended(state, rollout)) {
    if (rolloutHost.retrying && rolloutHost.message === message)
      return lockOrBuildStep(rollout, system, flakeStep === 'lock');
    return { type: 'report', rollout, report: { type: 'retrying', message } };
  }
  if (to === null) return { type: 'report', rollout, report: { type: 'failed', message } };
  // Nothing changes if the host already runs the new system and, unless this is a `test`, also boots it `next`. `way`
  // says how the system is activated. With the action `reboot`, the host may run the new system on the kernel of an
  // earlier one, so it never counts as unchanged.
  const unchanged = way === 'live' && action !== 'reboot' && running === to && (action === 'test' || next === to);
  return { type: 'report', rollout, report: { type: 'built', from: running, to, way, changes: message, unchanged } };
}

/** Returns the change that the cluster allows; undefined while it allows none. */
function allowedChange(
  { createdIndex, spec }: Rollout,
  { token, from, to, way }: RolloutHost,
): SystemChange | undefined {
  if (token === undefined || from === undefined || to === undefined || way === undefined) return undefined;
  return { token, createdIndex, from, to, way, checks: spec.checks, timeoutSeconds: spec.timeoutSeconds };
}

/** Returns the next step of a change that is neither kept nor rolled back yet. */
function whileUndecided(
  rollout: Rollout,
  rolloutHost: RolloutHost,
  change: SystemChange,
  found: ObservedChange,
): SystemStep {
  const { token } = change;
  const back = (reason: string, interrupted?: Interruption): SystemStep =>
    act({ type: 'back', token, reason, ...(interrupted === undefined ? {} : { interrupted }) });
  if (rollout.state === 'returning' && rolloutHost.back !== true) return back('the rollout was aborted', 'aborted');
  // A restart of the host has ended the timer, so nothing would roll the host back any more.
  if (!found.armed) return back('the host restarted before the change was complete', 'restarted');
  if (rolloutHost.step === 'keeping') return act({ type: 'keep', token });
  const { activated, checked } = found;
  if (activated === undefined) return act({ type: 'activate', change });
  if (!activated.ok) return back(activated.message, activated.interrupted);
  if (checked === undefined) return act({ type: 'check', change });
  if (!checked.ok) return back(checked.message, checked.interrupted);
  if (rollout.spec.action === 'test') return back('');
  return { type: 'report', rollout, report: { type: 'passed', token } };
}

/** Returns the next step of an allowed change, from arming it to reporting its end. */
function continueChange(
  state: ClusterState,
  rollout: Rollout,
  rolloutHost: RolloutHost,
  change: SystemChange,
  system: ObservedSystem,
): SystemStep {
  const { token } = change;
  const found = system.change;
  // Returns the step that reports the end of the change, or first runs the `after` hook.
  const ended = (kept: boolean, message: string, isInterrupted = true): SystemStep => {
    const report = { type: 'ended', token, kept, message: message.slice(0, 1024) } as const;
    const next = afterChange({ ...report, ...(!kept && isInterrupted ? { interrupted: true } : {}) }, system);
    return next.type === 'ended' ? { type: 'report', rollout, report: next } : act(next);
  };
  if (found === undefined) {
    // Somebody has switched the host since it has built, or its disk was replaced.
    if (system.running !== change.from) return ended(false, `the host runs another system by now: ${system.running}`);
    if (rolloutHost.step === 'keeping') return ended(false, 'the record of the change was lost');
    const beforeArming = beforeChange(state, rolloutHost, change, system);
    return typeof beforeArming === 'string' ? ended(false, beforeArming) : act(beforeArming ?? { type: 'arm', change });
  }
  if (found.decision === 'open') return whileUndecided(rollout, rolloutHost, change, found);
  const netboots = state.host(rolloutHost.hostId)?.netboot !== undefined;
  if (netboots && found.isOver && found.decision === 'keep' && system.running !== change.to)
    return ended(false, 'the host restarted before its boot servers knew that it keeps the new system');
  // A change that was decided as `keep` has a message only if the host still runs another system.
  if (found.isOver)
    return ended(found.decision === 'keep' && found.message === '', found.message, found.interrupted !== undefined);
  return found.decision === 'keep'
    ? act({ type: 'commit', token })
    : act({ type: 'back', token, reason: found.message });
}

/** Makes an updated host repeat the checks until the rollout is over, and reports a failed check. */
function watchHealth(rollout: Rollout, { ill, back }: RolloutHost, system: ObservedSystem): SystemStep | undefined {
  const { createdIndex, spec } = rollout;
  if (ill === true || back === true) return undefined;
  if (system.ill?.createdIndex !== createdIndex) return act({ type: 'watch', createdIndex, checks: spec.checks });
  return { type: 'report', rollout, report: { type: 'ill', message: system.ill.message.slice(0, 1024) } };
}

/** Whether a rollout may still roll the host back, because the rollout or the commit of its follow is not finished. */
function mayRollBack(state: ClusterState, hostId: number): boolean {
  for (const rollout of state.table('rollout').all()) {
    if (hostOf(state, rollout, hostId)?.token === undefined) continue;
    if (!isFinished(rollout) || followOf(state, rollout) !== undefined) return true;
  }
  return false;
}

/** The next step of this host; undefined when there is nothing to do. */
export function nextSystemStep(state: ClusterState, hostId: number, system: ObservedSystem): SystemStep | undefined {
  const rollout = activeRolloutOf(state, hostId);
  const rolloutHost = rollout === undefined ? undefined : hostOf(state, rollout, hostId);
  const found = system.change;
  const mayChange = rolloutHost?.step === 'switching' || rolloutHost?.step === 'keeping';
  const change =
    rollout === undefined || rolloutHost === undefined || !mayChange ? undefined : allowedChange(rollout, rolloutHost);
  if (found !== undefined && found.token !== change?.token) return cleanUp(found);
  if (system.turn !== undefined && system.turn.token !== change?.token) return act(leaveTurn(system.turn));
  // Release the previous system to the garbage collector once no rollback can need it.
  if (system.hasWayBack && !mayRollBack(state, hostId)) return act({ type: 'release' });
  if (rollout === undefined || rolloutHost === undefined) return undefined;
  if (change !== undefined) return continueChange(state, rollout, rolloutHost, change, system);
  if (rolloutHost.step === 'building') return whileBuilding(state, rollout, rolloutHost, system);
  const { from = system.running } = rolloutHost;
  // Somebody has switched the host since it has built, so it must build again.
  if (from !== system.running && awaitsTurn(rollout, rolloutHost) && isUnattended(state, rollout))
    return { type: 'report', rollout, report: { type: 'drifted', from } };
  return rolloutHost.step === 'updated' ? watchHealth(rollout, rolloutHost, system) : undefined;
}
