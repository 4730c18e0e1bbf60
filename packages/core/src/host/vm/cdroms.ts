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

/** The step of a VM, with what its drives need. A drive keeps its image until the next one is on this host. */
export function withCdroms(
  { state, hostId, backoff, nowMs }: Turn,
  vm: Vm,
  found: ObservedVm | undefined,
  step: Step,
): Step {
  if (bootOf(vm.spec.source) === undefined) return step;
  const wanted = cdromsOn(state, vm, hostId);
  const cdroms = Array.from({ length: CDROMS }, (_, at) => wanted[at] ?? null);
  if (step.action?.type === 'start') return { ...step, action: { ...step.action, cdroms } };
  if (step.action !== undefined || found?.process === undefined || found.frozen === true) return step;
  // The trouble of a guest matters more.
  const saying = (hasFailed: boolean, message: string): Step =>
    step.seen.phase === 'running'
      ? { ...step, seen: { ...step.seen, reason: hasFailed ? CDROM_FAILED : CHANGING_CDROM, message } }
      : step;
  if (wanted.includes(undefined)) {
    const blocker = imageBlocker(state, vm, hostId);
    return saying(blocker?.phase === 'failed', blocker?.message ?? '');
  }
  if (cdroms.every((id, at) => id === (found.cdroms?.[at] ?? null))) return step;
  const action: DriverAction = { type: 'insert', name: vm.name, uid: vm.uid, cdroms };
  const attempt = backoff.attempt(vm.name, 'insert', purposeOf(action));
  const next = saying(attempt?.failure !== undefined, attempt?.failure?.message ?? 'changes its CD-ROMs');
  return attempt === undefined || nowMs >= attempt.notBeforeMs ? { ...next, action } : next;
}
