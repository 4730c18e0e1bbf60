/** Whether a VM is where a command wants it: a pure judgement of one state of it. */
import type { VmView } from '@n3x/core/api/schemas';
import { CDROM_FAILED, CHANGING_CDROM } from '@n3x/core/model/boot-limits';
import { CHANGING_KEYS } from '@n3x/core/model/guest-keys';
import { reasonText } from '../output/vm-text.ts';
import { vmWork } from '../sdk/texts/work.ts';

/** The state that a wait is for. */
export type VmGoal = 'running' | 'stopped' | 'gone' | 'updated';

/** What one state of a VM means for the goal. */
export type Verdict =
  | { readonly type: 'reached' }
  /** Not yet; `text` says how it stands. */
  | { readonly type: 'waiting'; readonly text: string }
  /** It will not get there, or not without help. */
  | { readonly type: 'failed'; readonly text: string; readonly log: 'build' | 'console' }
  /** Somebody else wanted something else meanwhile. */
  | { readonly type: 'overtaken'; readonly text: string };

/** The VM of which the goal is spoken, as it was when the command changed it. */
export type VmBaseline = Pick<VmView, 'uid' | 'generation' | 'restarts' | 'revision'> & {
  readonly status?: Pick<VmView['status'], 'phase' | 'sinceMs'>;
};

/** Reasons of a failure that the console explains and the build does not. */
const PROCESS_REASONS: ReadonlySet<string> = new Set(['Exited', 'GaveUp', 'StartFailed', 'StopFailed']);

/** How a VM stands, in a few words. */
export function stateText(vm: VmView): string {
  const where = vm.hostName === null ? '' : ` on ${vm.hostName}`;
  const why = reasonText(vm.status);
  // Until its host has stopped it, the phase would say the opposite of what was asked for.
  const work = vmWork(vm);
  const state = work === 'stopping' || (work === 'deleting' && vm.phase === 'running') ? work : vm.phase;
  return `${state}${where}${why === '' || vm.phase === 'running' ? '' : `: ${why}`}`;
}

/** Judges the build that a change asked for; undefined when it asked for none, or that has proved itself. */
function judgeBuild({ revision: wanted }: VmBaseline, vm: VmView): Verdict | undefined {
  const { revision } = vm;
  if (wanted === undefined || revision === undefined) return undefined;
  if (revision.generation > wanted.generation) {
    // Only n3x itself brings back what somebody has just replaced.
    if (revision.restores === undefined) return { type: 'overtaken', text: 'someone else changed it' };
    const text = `the new build failed, and the VM went back to generation ${revision.restores}`;
    return { type: 'failed', text, log: 'build' };
  }
  if (revision.state === 'failed')
    return { type: 'failed', text: revision.message ?? 'its build failed', log: 'build' };
  return revision.state === 'pending' ? { type: 'waiting', text: stateText(vm) } : undefined;
}

/** Judges one state of a VM. A status that speaks of an earlier wish decides nothing. */
export function judge(goal: VmGoal, baseline: VmBaseline, vm: VmView): Verdict {
  if (vm.uid !== baseline.uid) {
    return goal === 'gone'
      ? { type: 'reached' }
      : { type: 'overtaken', text: 'someone else deleted it and created another one' };
  }
  const waiting: Verdict = { type: 'waiting', text: stateText(vm) };
  if (goal === 'gone') return waiting;
  if (vm.deleting) return { type: 'overtaken', text: 'someone else is deleting it' };
  if ((vm.power === 'running') !== (goal === 'running' || goal === 'updated')) {
    return { type: 'overtaken', text: `someone else set it to ${vm.power}` };
  }
  if (goal === 'updated') {
    const verdict = judgeBuild(baseline, vm);
    if (verdict !== undefined) return verdict;
  }
  const { status } = vm;
  // A stop may have overtaken a restart, which then never happens.
  const isRestarted = goal === 'stopped' || status.observedRestarts >= baseline.restarts;
  const current = status.observedGeneration >= baseline.generation && isRestarted;
  // A VM that no host has is stopped without any host saying so.
  if (goal === 'stopped' && vm.phase === 'stopped' && (current || vm.assignment === null)) return { type: 'reached' };
  // A restart begins with the failure that it should end. The next attempt has another time.
  const isOldFailure = status.phase === 'failed' && status.sinceMs === baseline.status?.sinceMs;
  if (isOldFailure && status.observedRestarts < baseline.restarts) return waiting;
  // A failed attempt counts once its host has seen the wish, also when the restart itself is what failed.
  if (vm.phase === 'failed' && status.observedGeneration >= baseline.generation) {
    const log = PROCESS_REASONS.has(status.reason) ? 'console' : 'build';
    return { type: 'failed', text: reasonText(status) || 'it failed', log };
  }
  if (!current) return waiting;
  if (goal === 'updated' && [CHANGING_CDROM, CHANGING_KEYS].includes(status.reason))
    return { type: 'waiting', text: status.message };
  if (goal === 'updated' && status.reason === CDROM_FAILED)
    return { type: 'failed', text: status.message, log: 'console' };
  if ((goal === 'running' || goal === 'updated') && vm.phase === 'running') return { type: 'reached' };
  // A guest that had its time may still come, but who waits for it is told now, as by any other failure.
  if (goal === 'running' && vm.phase === 'unhealthy') {
    return { type: 'failed', text: reasonText(status) || 'its guest is not ready', log: 'console' };
  }
  if (goal === 'running' && status.halt !== undefined) {
    return { type: 'failed', text: reasonText(status), log: 'console' };
  }
  return waiting;
}
