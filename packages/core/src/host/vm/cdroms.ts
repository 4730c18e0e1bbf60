/** Gives a VM the CD-ROMs of its spec: at its start, and while it runs. */
import type { ClusterState } from '../../machine/state/state.ts';
import { CDROM_FAILED, CDROMS, CHANGING_CDROM } from '../../model/vm/boot-limits.ts';
import { bootOf, type Vm } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { cdromsOn, imageBlocker } from '../images/start-blocker.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import type { Step } from './step.ts';

interface Turn {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly backoff: BackoffView;
  readonly nowMs: number;
}

/**
 * Adds the CD-ROMs to a VM's step: to its start action, or as an `insert` action for a running guest. A drive keeps its
 * image until the new one is on this host.
 */
export function withCdroms(
  { state, hostId, backoff, nowMs }: Turn,
  vm: Vm,
  observed: ObservedVm | undefined,
  step: Step,
): Step {
  if (bootOf(vm.spec.source) === undefined) return step;
  // One entry for each drive: its image's id, null if it is empty, or undefined while the image is not on this host.
  const wanted = cdromsOn(state, vm, hostId);
  const cdroms = Array.from({ length: CDROMS }, (_, drive) => wanted[drive] ?? null);
  if (step.action?.type === 'start') return { ...step, action: { ...step.action, cdroms } };
  if (step.action !== undefined || observed?.process === undefined || observed.frozen === true) return step;
  // In any phase but `running`, the status already has a reason, which is more important than a CD-ROM.
  const withCdromStatus = (hasFailed: boolean, message: string): Step =>
    step.seen.phase === 'running'
      ? { ...step, seen: { ...step.seen, reason: hasFailed ? CDROM_FAILED : CHANGING_CDROM, message } }
      : step;
  if (wanted.includes(undefined)) {
    const blocker = imageBlocker(state, vm, hostId);
    return withCdromStatus(blocker?.phase === 'failed', blocker?.message ?? '');
  }
  if (cdroms.every((id, drive) => id === (observed.cdroms?.[drive] ?? null))) return step;
  const action: DriverAction = { type: 'insert', name: vm.name, uid: vm.uid, cdroms };
  const attempt = backoff.attempt(vm.name, 'insert', purposeOf(action));
  const next = withCdromStatus(attempt?.failure !== undefined, attempt?.failure?.message ?? 'changes its CD-ROMs');
  return attempt === undefined || nowMs >= attempt.notBeforeMs ? { ...next, action } : next;
}
