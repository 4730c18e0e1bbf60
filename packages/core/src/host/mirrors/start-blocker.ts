/** Decides whether a VM may start with its mirrored volumes. */
import { awaitsContent, isForMirror } from '../../machine/mirror/awaited.ts';
import { findMirrored } from '../../machine/mirror/mirrored.ts';
import { choosePairing } from '../../machine/mirror/pair.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { ObservedMirror } from '../../ports/mirrors.ts';
import { originBlocker, type StartBlocker } from '../volumes/start-blocker.ts';
import { assignedEpoch, isRecorded } from './step.ts';

type Observed = ReadonlyMap<string, ObservedMirror> | undefined;

function waitingBlocker(message: string): StartBlocker {
  return { phase: 'building', reason: 'WaitsForMirror', message };
}

/** Returns why one volume's mirror keeps the VM from starting on this host, if it does. */
function blockerOf(
  state: ClusterState,
  vm: Vm,
  host: Host,
  volume: VmVolume,
  observed: Observed,
): StartBlocker | undefined {
  const { name, pool, mirror: link } = volume;
  if (!isForMirror(state, volume)) return undefined;
  const restoreBlocker = originBlocker(state, vm, volume);
  if (restoreBlocker?.phase === 'failed') return restoreBlocker;
  if (link === undefined) {
    const pairing = poolEngine(host, pool) === 'drbd' ? choosePairing(state, volume, vm, host) : {};
    if (!('problem' in pairing)) return restoreBlocker ?? waitingBlocker(`creates its volume ${name}`);
    return {
      phase: 'failed',
      reason: 'NoMirrorPeer',
      message: `volume ${name} cannot be mirrored: ${pairing.problem}`,
    };
  }
  const known = findMirrored(state, link.name);
  const found = observed?.get(link.name);
  const isOpen = known !== undefined && found !== undefined && isRecorded(known, found);
  const isUsable = isOpen && found.drbd?.hasLostWrites !== true;
  if (isUsable && found.epoch === assignedEpoch(known, host.id)) return undefined;
  const problems = (known?.mirror.members ?? []).flatMap(({ hostId, problem }) => {
    // The peer's problem matters only while the volume lacks its initial content.
    const matters = hostId === host.id || awaitsContent(volume);
    return problem === undefined || !matters ? [] : [`on ${state.host(hostId)?.name ?? 'its peer'}: ${problem}`];
  });
  if (problems.length > 0) return waitingBlocker(`waits for its volume ${name} ${problems.join('; ')}`);
  if (restoreBlocker !== undefined) return restoreBlocker;
  const peer = link.peer === undefined ? '' : ` here and on ${link.peer.host}`;
  return waitingBlocker(volume.created ? `opens its volume ${name}` : `creates its volume ${name}${peer}`);
}

/** Why the VM must not start yet. It starts once each mirror is open for its epoch, and the log knows that. */
export function mirrorBlocker(
  state: ClusterState,
  vm: Vm,
  hostId: number,
  observed: Observed,
): StartBlocker | undefined {
  const host = state.host(hostId);
  if (host === undefined) return undefined;
  for (const volume of vmVolumes(vm)) {
    const blocker = blockerOf(state, vm, host, volume, observed);
    if (blocker !== undefined) return blocker;
  }
  return undefined;
}
