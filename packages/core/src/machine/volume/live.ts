/** New volumes for a VM that runs. Its next build has them, and its process goes on. */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { isArriving } from '../../model/move/live.ts';
import {
  isHalted,
  isRenaming,
  requestedGeneration,
  type Vm,
  type Volume,
  vmFailover,
  vmVolumes,
} from '../../model/vm/vm.ts';
import { lateVolumes } from '../../model/volume/hot-plug.ts';
import { DEFAULT_POOL } from '../../model/volume/volume.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/** Whether the VM can get this volume without a stop, once its process runs. */
function takesLive(state: ClusterState, vm: Vm, { pool = DEFAULT_POOL }: Volume): boolean {
  const host = state.host(vm.assignment?.hostId);
  if (!inForce(state, 6) || host?.reachable !== true || poolEngine(host, pool) !== undefined) return false;
  return vm.power === 'running' && !vm.deleting && vm.moving === undefined && !isArriving(vm) && !isRenaming(vm);
}

function isRestarting({ status, revision, restarts }: Vm): boolean {
  // An update that has not proved itself must be able to go back, which it cannot with other volumes.
  if (revision?.state === 'pending' && revision.live === undefined) return true;
  return status.phase === 'stopping' || status.observedRestarts !== restarts;
}

/** The runner of a process that may go on when the VM gets this volume; undefined when it cannot get it while it runs. */
export function liveRunner(state: ClusterState, vm: Vm, volume: Volume): string | undefined {
  const { pid, bootedRunner } = vm.status;
  return takesLive(state, vm, volume) && !isRestarting(vm) && pid !== undefined ? bootedRunner : undefined;
}

/** For a VM without a {@link liveRunner}: the refusal if it only has to finish a start or a restart. */
export function startingRefusal(state: ClusterState, vm: Vm, volume: Volume): Verdict | undefined {
  const { name, status } = vm;
  const isRestored = vmVolumes(vm).some(({ origin }) => origin?.type === 'outside');
  if (!takesLive(state, vm, volume) || isRestored || status.phase === 'failed' || isHalted(vm)) return undefined;
  if (!isRestarting(vm) && status.phase !== 'building' && status.phase !== 'starting') return undefined;
  const wait =
    status.pid !== undefined && isRestarting(vm)
      ? 'is restarting: try again when the restart is over'
      : 'is starting: try again when it runs';
  return no(ERROR_CODES.refused, `VM ${name} ${wait}, or stop it first, \`n3xctl vm stop ${name} --wait\``, { name });
}

/** `after`, which has the new volume `uid`, in such a way that the process of `runner` goes on. */
export function keptRunning(before: Vm, after: Vm, runner: string, uid: string): Vm {
  const { spec, revision } = after;
  assert(revision !== undefined, 'a new volume needs a new build');
  const failover = vmFailover(before.spec);
  return {
    ...after,
    // The first volume changes the default, but a process keeps the rule that it was started under.
    spec: vmFailover(spec) === failover ? spec : { ...spec, failover },
    poweredGeneration: requestedGeneration(before),
    revision: { ...revision, live: { runner, volumes: [...lateVolumes(before, runner), uid] } },
  };
}
