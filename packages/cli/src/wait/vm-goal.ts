/** Decides whether a VM has reached the state that a command waits for. */
import type { VmView } from '@n3x/core/api/schemas';
import { SWITCHING } from '@n3x/core/model/follow/switching';
import { CDROM_FAILED, CHANGING_CDROM } from '@n3x/core/model/vm/boot-limits';
import { CHANGING_KEYS } from '@n3x/core/model/vm/guest-keys';
import { hasIgnoredStop, STOP_IGNORED } from '@n3x/core/model/vm/ignored-stop';
import { reasonText } from '../output/vm-text.ts';
import { printable } from '../sdk/texts/printable.ts';
import { phaseWork } from '../sdk/texts/work.ts';

/**
 * The state that a wait is for. `updated` means that the VM runs with the change, and `restored` that the restore of a
 * snapshot has ended.
 */
export type VmGoal = 'running' | 'stopped' | 'gone' | 'updated' | 'restored';

/** What one state of a VM means for the goal. */
export type GoalState =
  | { readonly type: 'reached' }
  /** Not yet; `text` describes its state. */
  | { readonly type: 'waiting'; readonly text: string }
  /** The VM cannot reach the goal without help. `log` is the log that explains why. */
  | { readonly type: 'failed'; readonly text: string; readonly log: 'build' | 'console' }
  /** The guest has ignored the stop that the goal needs. */
  | { readonly type: 'ignored'; readonly text: string }
  /** A later change has replaced this one. */
  | { readonly type: 'overtaken'; readonly text: string };

/** The VM as it was when the command changed it. */
export type VmBaseline = Pick<VmView, 'uid' | 'generation' | 'restarts' | 'revision' | 'pending'> & {
  readonly deleting?: boolean;
  readonly status?: Pick<VmView['status'], 'phase' | 'sinceMs'> & { readonly reason?: string };
};

/** The failure reasons that the console log explains. For all others, the build log is shown. */
const PROCESS_REASONS: ReadonlySet<string> = new Set(['Exited', 'GaveUp', 'StartFailed', 'StopFailed']);

/** The state of a VM, in a few words. */
export function stateText(vm: VmView): string {
  const where = vm.hostName === null ? '' : ` on ${vm.hostName}`;
  const why = reasonText(vm.status);
  // Until its host has stopped the VM, the phase is still `running`, so show `stopping` or `deleting` instead.
  const work = vm.deleting && vm.phase === 'running' ? 'deleting' : phaseWork({ ...vm, reason: vm.status.reason });
  const state = work ?? vm.phase;
  return `${state}${where}${why === '' || vm.phase === 'running' ? '' : `: ${why}`}`;
}

/** Checks the build that a change needs. Undefined if it needs none, or the build has succeeded. */
function checkBuild({ revision: wanted }: VmBaseline, vm: VmView): GoalState | undefined {
  const { revision } = vm;
  if (wanted === undefined || revision === undefined) return undefined;
  if (revision.generation > wanted.generation) {
    // A newer revision that restores an older one is n3x's automatic rollback.
    if (revision.restores === undefined) return { type: 'overtaken', text: 'someone else changed it' };
    const text = `the new build failed, and the VM rolled back to generation ${revision.restores}`;
    return { type: 'failed', text, log: 'build' };
  }
  if (revision.state === 'failed')
    return { type: 'failed', text: revision.message ?? 'its build failed', log: 'build' };
  return revision.state === 'pending' ? { type: 'waiting', text: stateText(vm) } : undefined;
}

/**
 * Checks whether the failover that a change turned on is active. Undefined if the change turned none on, or if the host
 * has confirmed its fencing watchdog.
 */
function checkFence({ pending }: VmBaseline, vm: VmView): GoalState | undefined {
  const changesFailover = (fields: readonly string[] = []) =>
    fields.includes('failover') || fields.includes('maxLossSeconds');
  if (!changesFailover(pending?.fields) || vm.failover === 'restart') return undefined;
  return changesFailover(vm.pending?.fields)
    ? { type: 'waiting', text: 'its host has yet to confirm the fencing watchdog' }
    : { type: 'overtaken', text: 'its failover stays off: see `n3xctl events`' };
}

function checkIgnoredStop(baseline: VmBaseline, vm: VmView): GoalState | undefined {
  // The host reports the generation of a rename only once the guest has stopped under its old name.
  const isForRename = vm.renamed?.generation === baseline.generation && baseline.status?.reason !== STOP_IGNORED;
  const isIgnored = hasIgnoredStop(vm) || (isForRename && vm.status.reason === STOP_IGNORED);
  return isIgnored ? { type: 'ignored', text: printable(vm.status.message) } : undefined;
}

/** Compares one state of a VM with the goal. */
export function checkGoal(goal: VmGoal, baseline: VmBaseline, vm: VmView): GoalState {
  const waiting: GoalState = { type: 'waiting', text: stateText(vm) };
  if (goal === 'gone') return vm.uid === baseline.uid ? waiting : { type: 'reached' };
  const ignored = checkIgnoredStop(baseline, vm);
  if (goal === 'restored') return vm.stoppedForRestore === undefined ? { type: 'reached' } : (ignored ?? waiting);
  if (goal !== 'stopped' && vm.uid === baseline.uid && vm.collision !== undefined)
    return { type: 'failed', text: vm.collision.message, log: 'build' };
  const conflict = conflictText(goal, baseline, vm);
  if (conflict !== undefined) return { type: 'overtaken', text: conflict };
  if (ignored !== undefined) return ignored;
  const build = goal === 'updated' ? checkBuild(baseline, vm) : undefined;
  const state = build ?? checkStatus(goal, baseline, vm) ?? waiting;
  // A goal counts as reached only once any failover that the change turned on is active too.
  return (state.type === 'reached' && checkFence(baseline, vm)) || state;
}

/** The change by another user that has made the goal unreachable, if any. */
function conflictText(goal: VmGoal, baseline: VmBaseline, vm: VmView): string | undefined {
  if (vm.uid !== baseline.uid) return 'someone else deleted it and created another one';
  // A forced stop ends a deletion that waits for the guest.
  if (vm.deleting && goal === 'stopped' && baseline.deleting === true) return undefined;
  if (vm.deleting) return 'someone else is deleting it';
  const shouldRun = goal !== 'stopped';
  return (vm.power === 'running') === shouldRun ? undefined : `someone else set it to ${vm.power}`;
}

/**
 * Judges the goal by the host's status report. Undefined if the report decides nothing, for example because it predates
 * the change.
 */
function checkStatus(goal: VmGoal, baseline: VmBaseline, vm: VmView): GoalState | undefined {
  const { status } = vm;
  const sawChange = status.observedGeneration >= baseline.generation;
  const sawRestart = status.observedRestarts >= baseline.restarts;
  // A stop may cancel a restart, so it does not wait for one. A VM without a host gets no report.
  if (goal === 'stopped' && vm.phase === 'stopped' && (sawChange || vm.assignment === null)) return { type: 'reached' };
  // After a restart is requested, the status still shows the earlier failure. A new failure has a different timestamp.
  const isOldFailure = status.phase === 'failed' && status.sinceMs === baseline.status?.sinceMs;
  if (!sawChange || (isOldFailure && !sawRestart)) return undefined;
  // This does not wait for the restart, because the restart itself may have failed.
  if (vm.phase === 'failed') {
    const log = PROCESS_REASONS.has(status.reason) ? 'console' : 'build';
    return { type: 'failed', text: reasonText(status) || 'it failed', log };
  }
  if (goal === 'stopped' || !sawRestart) return undefined;
  return goal === 'updated' ? checkUpdated(vm) : checkRunning(vm);
}

/** An update is done when the VM runs, and its host has finished the changes that need no restart. */
function checkUpdated({ phase, status }: VmView): GoalState | undefined {
  if ([CHANGING_CDROM, CHANGING_KEYS, SWITCHING].includes(status.reason))
    return { type: 'waiting', text: status.message };
  if (status.reason === CDROM_FAILED) return { type: 'failed', text: status.message, log: 'console' };
  return phase === 'running' ? { type: 'reached' } : undefined;
}

function checkRunning({ phase, status }: VmView): GoalState | undefined {
  if (phase === 'running') return { type: 'reached' };
  // The guest may still get ready after its time limit, but the wait fails now.
  if (phase === 'unhealthy')
    return { type: 'failed', text: reasonText(status) || 'its guest is not ready', log: 'console' };
  // `halt` is set when n3x has given up starting the VM.
  return status.halt === undefined ? undefined : { type: 'failed', text: reasonText(status), log: 'console' };
}
