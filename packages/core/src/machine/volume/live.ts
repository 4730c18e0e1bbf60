/** Adds new volumes to a running VM. Its next build includes them, and its process keeps running. */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { isHalted, requestedGeneration, type Vm, type Volume, vmFailover, vmVolumes } from '../../model/vm/vm.ts';
import { hotPluggedVolumes } from '../../model/volume/hot-plug.ts';
import { DEFAULT_POOL } from '../../model/volume/volume.ts';
import { isBusy } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** Whether the VM can get this volume without a stop, once its process runs. */
function canAddLive(state: ClusterState, vm: Vm, { pool = DEFAULT_POOL }: Volume): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (host?.reachable !== true || poolEngine(host, pool) !== undefined) return false;
  return vm.power === 'running' && !isBusy(state, vm, 'hotplug');
}

/** Whether the guest is about to restart or is restarting, for an update or at a user's request. */
function isRestarting({ status, revision, restarts }: Vm): boolean {
  // A pending update counts, unless it only adds volumes to the running process (`live`). An update must be able to
  // roll back, which it cannot once the volumes have changed.
  if (revision?.state === 'pending' && revision.live === undefined) return true;
  return status.phase === 'stopping' || status.observedRestarts !== restarts;
}

/**
 * Returns the runner of the VM's process if that can keep running when the VM gets this volume; undefined otherwise.
 */
export function liveRunner(state: ClusterState, vm: Vm, volume: Volume): string | undefined {
  const { pid, bootedRunner } = vm.status;
  return canAddLive(state, vm, volume) && !isRestarting(vm) && pid !== undefined ? bootedRunner : undefined;
}

/**
 * For a VM without a {@link liveRunner}: returns a refusal that says to try again, if the VM only has to finish
 * starting or restarting.
 */
export function startingRefusal(state: ClusterState, vm: Vm, volume: Volume): Verdict | undefined {
  const { name, status } = vm;
  // The origin `outside` is a backup or a file.
  const isBeingRestored = vmVolumes(vm).some(({ origin }) => origin?.type === 'outside');
  if (!canAddLive(state, vm, volume) || isBeingRestored || status.phase === 'failed' || isHalted(vm)) return undefined;
  if (!isRestarting(vm) && status.phase !== 'building' && status.phase !== 'starting') return undefined;
  const wait =
    status.pid !== undefined && isRestarting(vm)
      ? 'is restarting: try again when the restart is over'
      : 'is starting: try again when it runs';
  return no(ERROR_CODES.refused, `VM ${name} ${wait}, or stop it first, \`n3xctl vm stop ${name} --wait\``, { name });
}

/** Adjusts `after`, the VM with the new volume `uid`, so that the process of `runner` keeps running. */
export function withProcessKept(before: Vm, after: Vm, runner: string, uid: string): Vm {
  const { spec, revision } = after;
  assert(revision !== undefined, 'a new volume needs a new build');
  const failover = vmFailover(before.spec);
  return {
    ...after,
    // The first volume changes the default of `failover`. The old value is kept, because a process keeps the rule that
    // it was started under.
    spec: vmFailover(spec) === failover ? spec : { ...spec, failover },
    /** Keeps the generation of the last request to start or stop, which the new build would otherwise advance. */
    poweredGeneration: requestedGeneration(before),
    /** `live` lists all volumes that were added since this process started. */
    revision: { ...revision, live: { runner, volumes: [...hotPluggedVolumes(before, runner), uid] } },
  };
}
