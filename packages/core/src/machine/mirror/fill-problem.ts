/**
 * Decides in advance whether a restore or a clone can get its mirrors. Each new volume in a DRBD pool needs a "peer",
 * the host for its second image.
 */
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { choosePairing } from './pair.ts';

/**
 * Why new volumes on a host would get no peer; undefined when they would. `vm` has the volumes that stay beside them.
 */
export function peerProblem(
  state: ClusterState,
  host: Host,
  volumes: readonly Pick<VmVolume, 'pool' | 'sizeMib'>[],
  vm?: Vm,
): string | undefined {
  for (const [pool, inPool] of Map.groupBy(volumes, (one) => one.pool)) {
    if (poolEngine(host, pool) !== 'drbd') continue;
    const sizeMib = inPool.reduce((sum, one) => sum + one.sizeMib, 0);
    const pairing = choosePairing(state, { uid: '', pool, sizeMib }, vm, host);
    if ('problem' in pairing) return pairing.problem;
  }
  return undefined;
}
