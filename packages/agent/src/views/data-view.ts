/**
 * Builds the `data` field of a VM's view. It lists the VM's data places (the disk images, shares and devices in which
 * the guest's own configuration keeps data), and says how each is protected.
 */

import type { Gap } from '@n3x/core/api/gap-routes';
import type { VmView } from '@n3x/core/api/schemas';
import { dataGaps } from '@n3x/core/gaps/data';
import { inForce } from '@n3x/core/machine/in-force';
import { newestReplica } from '@n3x/core/machine/snapshot/replicas';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { formatSizeMib } from '@n3x/core/model/quantity';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { ownPlaces, refusalOf, volumeObstacle } from '@n3x/core/model/volume/data-place-text';
import { declaredVolumes, placesOf, serves, storageOf, unusedVolumes } from '@n3x/core/model/volume/vm-data';
import type { VmVolume } from '@n3x/core/model/volume/volume';

const TITLES = { image: 'Image', share: 'Share', other: 'Device' } as const;

/** Says how a folder is copied at one moment, and what that costs in space. */
function wayText({ way, sizeMib, pool }: VmVolume): string {
  if (way === undefined) return '';
  if (way === 'copy')
    return `; its copies keep a second tree of ${formatSizeMib(sizeMib)} in the pool ${pool}, and pause the guest for the last changes`;
  if (way === 'reflinks')
    return `; its copies keep a tree of reflinks in the pool ${pool}, which takes the space of its changes and small files`;
  return `; its copies read a ${way === 'zfs' ? 'ZFS' : way} snapshot, which takes the space of the changes meanwhile`;
}

/** Says why a place has no data to keep. */
function noDataText({ role, readOnly }: DataPlace): string {
  if (role === 'journal') return 'a journal: it stays on the host where it was written';
  if (role === 'secrets' || role === 'store')
    return role === 'store'
      ? 'the Nix store: each host provides its own'
      : 'secrets: from each host, or by --carry-secrets';
  return `no data: it is ${readOnly === true ? 'read-only' : 'deleted at each start'}`;
}

function volumeText(state: ClusterState, vm: Vm, volume: VmVolume): string {
  const { name, uid, sizeMib, pool, declared } = volume;
  if (declared?.isShared)
    return `volume ${name} (${uid}); others use it too, so only backups have it, and it keeps the VM on its host`;
  const replicaHosts = newestReplica(state, vm)?.hosts.map((host) => host.name);
  const copies = replicaHosts === undefined ? 'has no replica' : `has a replica on ${replicaHosts.join(', ')}`;
  return `volume ${name} (${uid}, ${formatSizeMib(sizeMib)}, pool ${pool}); is included in moves, snapshots and backups, and ${copies}${wayText(volume)}`;
}

/** Says how the data in a place is protected, or why it is not. */
function protectionText(state: ClusterState, vm: Vm, place: DataPlace): string {
  const volume = declaredVolumes(vm).find((one) => serves(one, place));
  // What happens to the place when the VM changes hosts: it moves along (`volume`), stays behind (`host`), exists on
  // the other hosts too (`shared`), or has no data (`none`).
  const keeping = storageOf(vm, place);
  if (volume !== undefined) return keeping === 'volume' ? volumeText(state, vm, volume) : 'is being transferred';
  if (keeping === 'none') return noDataText(place);
  if (keeping === 'shared') return 'on shared storage, and in no snapshot or backup';
  if (vm.spec.disposable === true) return 'disposable: the guest starts without it on another host';
  if (inForce(state, 9) && ownPlaces(vm).includes(place) && refusalOf(vm, place) === undefined)
    return `only on ${vm.home?.host ?? 'its host'} so far; a backup, a snapshot or --max-loss makes it a volume where it lies`;
  const obstacle = place.type === 'unknown' ? 'is unknown' : volumeObstacle(place, placesOf(vm));
  const why = obstacle === undefined ? '' : `, because it ${obstacle}`;
  return `only on ${vm.home?.host ?? 'its host'}, with no backup, move or failover${why}`;
}

function adviceText({ message, nix, commands = [], advice }: Gap): string {
  const steps = [
    ...commands.map((one) => `Run \`${one}\`.`),
    nix && `In ${nix.where}, set \`${nix.lines.join(' ')}\``,
    advice,
  ];
  return `${message}. ${steps.filter(Boolean).join(' ')}`;
}

/** The fields `data` and `dataAdvice` of a VM's view; nothing for a VM without such places. */
export function dataView(state: ClusterState, vm: Vm): Pick<VmView, 'data' | 'dataAdvice'> {
  const { dataPlaces } = vm;
  if (dataPlaces === undefined) return {};
  const used = dataPlaces.map((place) => ({
    path: place.path,
    keeping: storageOf(vm, place),
    title: place.type === 'unknown' ? 'Data' : `${TITLES[place.type]} ${place.path}`,
    message: `${place.mountPoint === undefined ? '' : `at ${place.mountPoint}; `}${protectionText(state, vm, place)}`,
  }));
  const unused = unusedVolumes(vm).map((volume) => ({
    path: volume.declared?.path ?? '',
    keeping: 'volume' as const,
    title: `Unused ${volume.declared?.path}`,
    message: volumeText(state, vm, volume),
  }));
  const dataAdvice = dataGaps(state, vm)
    .filter(({ lacks }) => lacks.includes('moves'))
    .map(adviceText);
  return { data: [...used, ...unused], ...(dataAdvice.length > 0 && { dataAdvice }) };
}
