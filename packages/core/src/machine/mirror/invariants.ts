/** Invariants of mirrors. They are written from the rules, independently of `apply`. */
import { vmVolumes } from '../../model/vm/vm.ts';
import type { StoredVolume, VmVolume } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';

/** Checks that a volume's link to its mirror (its field `mirror`) agrees with the mirror's record. */
function checkLink(state: ClusterState, volume: VmVolume | StoredVolume, found: string[]): void {
  const { uid, mirror: link, place } = volume;
  if (link === undefined) return;
  const wrong = (what: string): void => void found.push(`volume ${uid} ${what}`);
  const mirror = state.table('mirror').get(link.name);
  if (mirror?.volume !== uid || mirror.engine !== link.engine) {
    wrong(`refers to mirror ${link.name}, which is not its own`);
    return;
  }
  const hosts = [place?.hostId, ...(link.peer === undefined ? [] : [link.peer.hostId])];
  const members = mirror.members.map(({ hostId }) => hostId);
  if (new Set(hosts).size !== (link.engine === 'drbd' ? 2 : 1)) wrong(`has a mirror on the hosts ${hosts.join()}`);
  if (hosts.toSorted().join() !== members.toSorted().join())
    wrong(`is on ${hosts.join()}, its mirror on ${members.join()}`);
  if (mirror.members.some(({ removed }) => removed === true)) wrong('has lost an image that it needs');
  if (mirror.formerPeers?.some((one) => members.includes(one))) wrong('has a peer that must delete its image');
  if (mirror.difference?.isPending === true && link.peer?.inSync === true) wrong('is in sync with a peer that differs');
  if (mirror.sizeMib !== volume.sizeMib) wrong('has another size than its mirror');
  // `former` is the place that a volume was copied from.
  if (volume.former !== undefined) wrong('is mirrored but was copied');
}

/** Checks all mirrored volumes, and that no two DRBD mirrors share a port or a minor number. */
export function checkMirrors(state: ClusterState, found: string[]): void {
  for (const vm of state.vms()) for (const volume of vmVolumes(vm)) checkLink(state, volume, found);
  for (const volume of state.table('volume').all()) checkLink(state, volume, found);
  const taken = new Set<string>();
  for (const { name, drbd, engine, revision } of state.table('mirror').all()) {
    if (revision > state.index) found.push(`mirror ${name} refers to a future index`);
    if ((drbd !== undefined) !== (engine === 'drbd')) found.push(`mirror ${name} has numbers of another engine`);
    for (const number of drbd === undefined ? [] : [`port ${drbd.port}`, `minor ${drbd.minor}`]) {
      if (taken.has(number)) found.push(`mirror ${name} shares its ${number}`);
      taken.add(number);
    }
  }
}
