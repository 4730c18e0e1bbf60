/**
 * Keeps a VM with its data while an upgrade or a recovery leaves the cluster unsure that another host has that data.
 * `apply` must keep the rules of the last release meanwhile, so these rules bind those who propose: the leader and the
 * API.
 */
import { isAwaited } from '../machine/host/awaited.ts';
import { whyMustStay } from '../machine/move/moving.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import type { MoveCause } from '../model/move/move.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../model/volume/volume.ts';

/** A volume on DRBD whose peer counts as in sync, but may have old data. */
export interface DoubtedPeer {
  /** Name of the volume. */
  readonly volume: string;
  readonly owner: Host;
  readonly peer: string;
}

/**
 * Finds such a peer. Early releases could leave old blocks on it, and only a comparison finds them. A recovery may have
 * lost the entry that marked it as behind. The doubt ends with the owner's membership, because the peer has the only
 * image then.
 */
export function doubtedPeer(state: ClusterState, volume: VmVolume | StoredVolume): DoubtedPeer | undefined {
  const { peer, name } = volume.mirror ?? {};
  if (peer?.inSync !== true || !volume.created) return undefined;
  const mirror = state.table('mirror').get(name);
  const owner = state.host(volume.place?.hostId);
  const isProven = mirror?.isPeerFresh === true || mirror?.comparedAtMs !== undefined;
  if (owner === undefined || (isProven && !isAwaited(state, owner))) return undefined;
  return { volume: volume.name, owner, peer: peer.host };
}

/** The first {@link doubtedPeer} of a VM whose data matters. */
export function doubtedPeerOf(state: ClusterState, vm: Vm): DoubtedPeer | undefined {
  if (vm.spec.disposable === true) return undefined;
  return vmVolumes(vm).flatMap((volume) => doubtedPeer(state, volume) ?? [])[0];
}

/** Says what is wrong with the peer, and what ends that. */
export function doubtText(state: ClusterState, { volume, owner, peer }: DoubtedPeer): string {
  if (isAwaited(state, owner))
    return `${peer} may have old data of the volume ${volume}, until ${owner.name} has joined the recovered cluster`;
  return `${peer} may have old data of the volume ${volume}, until n3x has compared both images, which it does while ${owner.name} is up`;
}

/** Why a VM must not leave the host of its data yet, as text to follow its name. Undefined if it may. */
export function whyHeld(state: ClusterState, vm: Vm): string | undefined {
  const doubt = doubtedPeerOf(state, vm);
  return doubt && `stays with its data, because ${doubtText(state, doubt)}`;
}

/** {@link whyMustStay}, and {@link whyHeld}. */
export function whyStays(state: ClusterState, vm: Vm, cause: MoveCause): ReturnType<typeof whyMustStay> {
  const stays = whyMustStay(state, vm, cause);
  const message = stays === undefined ? whyHeld(state, vm) : undefined;
  return message === undefined ? stays : { reason: 'HasData', message };
}
