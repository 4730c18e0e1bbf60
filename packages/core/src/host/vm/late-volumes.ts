/**
 * Plugs volumes that were created after a VM's start ("late" volumes) into its running guest, or reports that they need
 * a restart.
 */

import type { ClusterState } from '../../machine/state/state.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import {
  ADDING_VOLUME,
  hotPluggedVolumes,
  plugProblem,
  RESTART_NEEDED,
  VOLUME_FAILED,
} from '../../model/volume/hot-plug.ts';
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

/**
 * Adds the action and the status for late volumes to a VM's step. A restarted daemon repeats the action, which then
 * finds nothing to do.
 */
export function withLateVolumes(turn: Turn, vm: Vm, found: ObservedVm | undefined, step: Step): Step {
  const uids = hotPluggedVolumes(vm, found?.bootedRunner);
  const { source } = vm.spec;
  if (uids.length === 0 || source.kind !== 'inline' || found?.process === undefined || found.frozen) return step;
  // A guest that is still booting may miss the disk.
  if (step.action !== undefined || (step.seen.phase !== 'running' && step.seen.phase !== 'unhealthy')) return step;
  const { state, hostId, backoff, nowMs } = turn;
  const withReason = (reason: string, message: string, phase = step.seen.phase): Step =>
    step.seen.reason === '' ? { ...step, seen: { phase, reason, message } } : step;
  const late = vmVolumes(vm).filter(({ uid }) => uids.includes(uid));
  if (late.some(({ created }) => !created)) {
    const blocker =
      imageBlocker(state, vm, hostId) ?? volumeBlocker(state, { ...vm, volumes: late }, hostId, turn.volumes);
    if (blocker?.phase !== 'failed') return withReason(ADDING_VOLUME, blocker?.message ?? '');
    return withReason(
      VOLUME_FAILED,
      `runs, but gets no snapshots or backups until its new volume exists: ${blocker.message}`,
      'unhealthy',
    );
  }
  const needingRestart = late.filter(({ name }) => plugProblem(source, name) !== undefined).map(({ name }) => name);
  const unmounted = source.boot === undefined ? late.map(({ name }) => name) : [];
  const atNextStart = (verb: string, names: readonly string[]): Step | undefined =>
    names.length === 0
      ? undefined
      : withReason(RESTART_NEEDED, `${verb} its volume ${names.join(', ')} at its next start`);
  const settledStep = atNextStart('gets', needingRestart) ?? atNextStart('mounts', unmounted) ?? step;
  const { name, uid, epoch, volumes: all = [] } = driverVm(vm, vm.assignment?.epoch ?? 0);
  // Skip volumes that are moving to another pool: the action would link the image that they are leaving.
  const notMoving = late.flatMap((one) => (one.poolMove === undefined ? one.uid : []));
  const volumes = all.filter((one) => notMoving.includes(one.uid) && !needingRestart.includes(one.name));
  if (volumes.length === 0) return settledStep;
  const action: DriverAction = { type: 'plug', name, uid, epoch, source, volumes };
  const attempt = backoff.attempt(name, 'plug', purposeOf(action));
  if (attempt === undefined) return { ...withReason(ADDING_VOLUME, 'gives the guest its new disk'), action };
  if (attempt.failure === undefined) return settledStep;
  if (attempt.failure.reason === RESTART_NEEDED) return withReason(RESTART_NEEDED, attempt.failure.message);
  return { ...withReason(VOLUME_FAILED, attempt.failure.message), ...(nowMs >= attempt.notBeforeMs && { action }) };
}
