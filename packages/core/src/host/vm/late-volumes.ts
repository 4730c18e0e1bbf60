/** Gives a running guest the volumes that were created after its start, or says that it needs a restart for them. */

import type { ClusterState } from '../../machine/state/state.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { ADDING_VOLUME, lateVolumes, plugProblem, RESTART_NEEDED, VOLUME_FAILED } from '../../model/volume/hot-plug.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';
import { imageBlocker } from '../images/start-blocker.ts';
import { type VolumeView, volumeBlocker } from '../volumes/start-blocker.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import type { Step } from './step.ts';
import { driverVm } from './want.ts';

interface Turn {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly volumes: VolumeView;
  readonly backoff: BackoffView;
  readonly nowMs: number;
}

/** The step of a VM, with what its new volumes need. A new daemon repeats the action, which then finds nothing to do. */
export function withLateVolumes(turn: Turn, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  const uids = lateVolumes(vm, found?.bootedRunner);
  const { source } = vm.spec;
  if (uids.length === 0 || source.kind !== 'inline' || found?.process === undefined || found.frozen) return step;
  // A guest that boots may miss the disk.
  if (step.action !== undefined || (step.seen.phase !== 'running' && step.seen.phase !== 'unhealthy')) return step;
  const { state, hostId, backoff, nowMs } = turn;
  const saying = (reason: string, message: string, phase = step.seen.phase): Step =>
    step.seen.reason === '' ? { ...step, seen: { phase, reason, message } } : step;
  const late = vmVolumes(vm).filter(({ uid }) => uids.includes(uid));
  if (late.some(({ created }) => !created)) {
    const blocker =
      imageBlocker(state, vm, hostId) ?? volumeBlocker(state, { ...vm, volumes: late }, hostId, turn.volumes);
    if (blocker?.phase !== 'failed') return saying(ADDING_VOLUME, blocker?.message ?? '');
    return saying(
      VOLUME_FAILED,
      `runs, but gets no snapshots or backups until its new volume exists: ${blocker.message}`,
      'unhealthy',
    );
  }
  const waiting = late.filter(({ name }) => plugProblem(source, name) !== undefined).map(({ name }) => name);
  const rest =
    waiting.length === 0 ? step : saying(RESTART_NEEDED, `gets its volume ${waiting.join(', ')} at its next start`);
  const { name, uid, epoch, volumes: all = [] } = driverVm(vm, vm.assignment?.epoch ?? 0);
  // The action would link the image that such a volume is leaving.
  const resting = late.flatMap((one) => (one.poolMove === undefined ? one.uid : []));
  const volumes = all.filter((one) => resting.includes(one.uid) && !waiting.includes(one.name));
  if (volumes.length === 0) return rest;
  const action: DriverAction = { type: 'plug', name, uid, epoch, source, volumes };
  const attempt = backoff.attempt(name, 'plug', purposeOf(action));
  if (attempt === undefined) return { ...saying(ADDING_VOLUME, 'gives the guest its new disk'), action };
  if (attempt.failure === undefined) return rest;
  return { ...saying(VOLUME_FAILED, attempt.failure.message), ...(nowMs >= attempt.notBeforeMs && { action }) };
}
