/** Blocks the start of a VM that has released its vCPUs and memory, until the cluster has reserved them again. */
import { roomWaitText } from '../../machine/placement/start-room.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { NO_ROOM } from '../../model/placement/reservation.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { StartBlocker } from '../volumes/start-blocker.ts';

/** Why a VM that should run must not start yet. */
export function roomBlocker(state: ClusterState, vm: Vm, hostId: number): StartBlocker | undefined {
  const host = vm.room === 'released' && vm.power === 'running' ? state.host(hostId) : undefined;
  return host && { phase: 'building', reason: NO_ROOM, message: roomWaitText(state, vm, host) };
}
