/** New volumes for a VM that runs. Its next build has them, and its process goes on. */

import { assert } from '../../base/assert.ts';
import { lateVolumes } from '../../model/hot-plug.ts';
import { isArriving } from '../../model/live.ts';
import { poolEngine } from '../../model/mirror.ts';
import { isRenaming, type Vm, type Volume, vmFailover, wishGeneration } from '../../model/vm.ts';
import { DEFAULT_POOL } from '../../model/volume.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';

/** The runner of a process that may go on when the VM gets this volume; undefined when the VM must be stopped for it. */
export function liveRunner(state: ClusterState, vm: Vm, { pool = DEFAULT_POOL }: Volume): string | undefined {
  const { status, revision } = vm;
  const host = state.host(vm.assignment?.hostId ?? 0);
  if (!inForce(state, 6) || host?.reachable !== true || poolEngine(host, pool) !== undefined) return undefined;
  if (vm.power !== 'running' || vm.deleting || vm.moving !== undefined || isArriving(vm) || isRenaming(vm))
    return undefined;
  // An update that has not proved itself must be able to go back, which it cannot with other volumes.
  if (revision?.state === 'pending' && revision.live === undefined) return undefined;
  const restarts = status.phase === 'stopping' || status.observedRestarts !== vm.restarts;
  return status.pid === undefined || restarts ? undefined : status.bootedRunner;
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
    poweredGeneration: wishGeneration(before),
    revision: { ...revision, live: { runner, volumes: [...lateVolumes(before, runner), uid] } },
  };
}
