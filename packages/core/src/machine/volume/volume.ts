/**
 * Applies the commands about the life of a volume: hosts create, write and remove volumes; users delete them and
 * replace them with empty ones. A volume's `place` is the host that has its data, and `writer` is the epoch of its last
 * writer.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { NONE } from '../../base/none.ts';
import type { Host } from '../../model/host/host.ts';
import { startImages } from '../../model/image/image-uses.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import type { FolderWay } from '../../model/volume/volume.ts';
import { folderMib, holdsFiles, type VmVolume, volumeUid } from '../../model/volume/volume.ts';
import { aboutVm } from '../about.ts';
import { busyRefusal } from '../activity/busy.ts';
import { imageRefusal } from '../image/uses.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import { rescueSnapshots } from '../snapshot/hand-over.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, staleRequestRefusal, unchanged, type Verdict } from '../verdict.ts';
import { withHome } from '../vm/data-places.ts';
import type { VolumeCommand } from './commands.ts';
import { foundInUseProblem } from './differing.ts';
import { notStoppedRefusal } from './quiet.ts';
import { unknownVolume, volumeOf } from './volume-of.ts';
import { emptyVolumeLike, isBackHome, placeText } from './volumes.ts';

/** `volumesCreated`. This precedes the first start, so a VM never runs on a volume whose creation is not in the log. */
export function applyVolumesCreated(tx: Transaction, command: VolumeCommand<'volumesCreated'>): Verdict {
  const { hostId, name, uid, epoch } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined || vm.uid !== uid) return unchanged();
  if (vm.assignment?.hostId !== hostId || vm.assignment.epoch !== epoch) {
    return no(ERROR_CODES.conflict, `VM ${name} is not on host ${hostId} at epoch ${epoch}`, { name, hostId, epoch });
  }
  const createdUids = new Set(command.volumes);
  let changed = false;
  const volumes = vmVolumes(vm).map((volume): VmVolume => {
    if (volume.created || !createdUids.has(volume.uid) || volume.place?.hostId !== hostId) return volume;
    if (vm.volumeTransfer?.volumes.includes(volume.uid) === true) return volume;
    changed = true;
    const image = startImages(vm).find((use) => use.volume?.name === volume.name)?.ref;
    return { ...volume, created: true, ...(image && { madeFrom: { type: 'image', name: image } }) };
  });
  if (!changed) return unchanged();
  tx.put({ ...vm, volumes });
  const names = volumes.filter((volume) => createdUids.has(volume.uid)).map((volume) => volume.name);
  tx.event(aboutVm(name), 'VolumesCreated', `made ${names.join(', ')} on ${tx.state.host(hostId)?.name ?? hostId}`);
  return done();
}

/** What the report about a folder changes. The image of a share is a folder from its first such report on. */
function folderFields(volume: VmVolume, way: FolderWay, usedBytes: number): Partial<VmVolume> {
  return holdsFiles(volume.fsType) ? { fsType: 'folder', way, sizeMib: folderMib(volume, usedBytes) } : {};
}

/** Applies the report about one volume; false when it is about a volume elsewhere, or contains nothing new. */
function applyReport(tx: Transaction, host: Host, report: VolumeCommand<'volumeReport'>['reports'][number]): boolean {
  const found = volumeOf(tx.state, report.uid);
  const place = found?.volume.place;
  if (found === undefined || place === undefined || !found.volume.created) return false;
  const { volume, vm } = found;
  // A host that was removed may join again with a new id and its old data. No other host can have that data meanwhile.
  const hasRejoined =
    place.host === host.name && tx.state.host(place.hostId) === undefined && report.epoch >= volume.writer;
  if (place.hostId !== host.id && !hasRejoined) return false;
  const next = {
    writer: Math.max(volume.writer, report.epoch),
    usedBytes: report.usedBytes,
    ...(report.isNearlyFull && { isNearlyFull: report.isNearlyFull }),
    ...(report.way && folderFields(volume, report.way, report.usedBytes)),
    ...(report.missing && { missing: report.missing }),
    ...(hasRejoined ? { place: { ...place, hostId: host.id, since: tx.index } } : {}),
  };
  const hasSameNumbers =
    next.writer === volume.writer && next.usedBytes === volume.usedBytes && (report.way ?? volume.way) === volume.way;
  if (!hasRejoined && hasSameNumbers && next.missing === volume.missing && next.isNearlyFull === volume.isNearlyFull)
    return false;
  const withReport = <T extends VmVolume>({ missing: _, isNearlyFull: _full, ...rest }: T) => ({ ...rest, ...next });
  if (vm === undefined) {
    const stored = tx.state.table('volume').get(report.uid);
    if (stored !== undefined) tx.put(withReport(stored));
  } else {
    const volumes = vmVolumes(vm).map((one) => (one.uid === report.uid ? withReport(one) : one));
    tx.put({ ...vm, volumes });
  }
  if (hasRejoined) {
    const what = `${volume.name} is on ${host.name} again, which has rejoined`;
    tx.event({ kind: 'volume', name: report.uid }, 'VolumeBack', what);
  }
  return true;
}

/** Applies `volumeReport`: a host's report on the epochs and the disk usage of its volumes. */
export function applyVolumeReport(tx: Transaction, command: VolumeCommand<'volumeReport'>): Verdict {
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notMember(command.hostId);
  let changed = false;
  for (const report of command.reports) changed = applyReport(tx, host, report) || changed;
  return changed ? done() : unchanged();
}

/** `vmDataFound`. The VM's data on that host counts as available again. */
export function applyVmDataFound(tx: Transaction, { hostId, name, uid }: VolumeCommand<'vmDataFound'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const vm = tx.state.vm(name);
  if (vm?.uid !== uid || !isBackHome(tx.state, vm, host)) return unchanged();
  tx.put({ ...vm, home: { hostId, host: host.name } });
  tx.event({ kind: 'vm', name }, 'DataFound', `host ${host.name} is back with its data`);
  return done();
}

/** Records that the old copy of a moved volume (its field `former`) has been removed. */
function forgetFormer(tx: Transaction, uid: string): Verdict {
  const found = volumeOf(tx.state, uid);
  const stored = tx.state.table('volume').get(uid);
  if (stored !== undefined) {
    const { former: _, ...rest } = stored;
    tx.put(rest);
  } else if (found?.vm !== undefined) {
    const volumes = vmVolumes(found.vm).map((one): VmVolume => {
      if (one.uid !== uid) return one;
      const { former: _, ...rest } = one;
      return rest;
    });
    tx.put({ ...found.vm, volumes });
  }
  const { volume } = found ?? {};
  tx.event(
    { kind: 'volume', name: uid },
    'OldCopyRemoved',
    `removed from ${volume?.former?.host}, which it was copied from`,
  );
  return done();
}

/** Applies `volumeRemoved`, a host's report that it has removed a volume's image or the old copy of a moved volume. */
export function applyVolumeRemoved(tx: Transaction, command: VolumeCommand<'volumeRemoved'>): Verdict {
  if (volumeOf(tx.state, command.uid)?.volume.former?.hostId === command.hostId) return forgetFormer(tx, command.uid);
  const volume = tx.state.table('volume').get(command.uid);
  if (volume === undefined) return unchanged();
  if (volume.deleting !== true || volume.place?.hostId !== command.hostId) {
    const { uid, hostId } = command;
    return no(ERROR_CODES.refused, `volume ${uid} must not be removed from host ${hostId}`, { uid, hostId });
  }
  const { former, ...rest } = volume;
  // The old copy must be removed too, so it becomes the volume's place. The record is deleted only after that.
  if (former !== undefined && tx.state.host(former.hostId) !== undefined) tx.put({ ...rest, place: former });
  else tx.delete(volume);
  tx.event({ kind: 'volume', name: volume.uid }, 'Removed', `removed from ${volume.place.host}`);
  return done();
}

/**
 * Applies `volumeDelete`: marks a volume without a VM for removal by its host. If it has no host, the record is deleted
 * at once.
 */
export function applyVolumeDelete(tx: Transaction, command: VolumeCommand<'volumeDelete'>): Verdict {
  const { uid } = command;
  const found = volumeOf(tx.state, uid);
  if (found === undefined) return unknownVolume(uid);
  if (found.vm !== undefined) {
    const { name } = found.vm;
    const wayOut = `detach it first, \`n3xctl volume detach ${uid}\`, or delete the VM with it, \`n3xctl vm delete ${name}\``;
    return no(ERROR_CODES.refused, `volume ${uid} is ${found.volume.name} of VM ${name}: ${wayOut}`, { uid, vm: name });
  }
  const volume = tx.state.table('volume').get(uid);
  if (volume === undefined) return unchanged();
  const inUse = foundInUseProblem(tx.state, volume.place?.hostId ?? NONE, uid);
  if (inUse !== undefined) return no(ERROR_CODES.refused, inUse, { uid });
  const hasNoHost = volume.place === undefined || tx.state.host(volume.place.hostId) === undefined;
  // A host that was removed meanwhile will never report that it has deleted the image, so a repeated request deletes
  // the record.
  if (volume.deleting === true && !hasNoHost) return unchanged();
  rescueSnapshots(tx, volume);
  const { moving: _, ...rest } = volume;
  if (hasNoHost) tx.delete(volume);
  else tx.put({ ...rest, deleting: true });
  const how = hasNoHost ? `forgotten: ${volume.place?.host ?? 'its host'} is no longer a member` : 'to be removed';
  tx.event({ kind: 'volume', name: uid }, 'DeleteRequested', `${how}; it was ${placeText(volume)}`);
  return done();
}

/** Why a VM's volumes cannot be replaced with empty ones now. */
function recreateRefusal(tx: Transaction, vm: Vm, names: ReadonlySet<string>): Verdict | undefined {
  const { name } = vm;
  for (const volume of names) {
    if (vmVolumes(vm).some((one) => one.name === volume)) continue;
    const all = vmVolumes(vm).map((one) => one.name);
    const hint = all.length === 0 ? 'it has no volumes that n3x manages' : `it has ${all.join(', ')}`;
    return no(ERROR_CODES.notFound, `VM ${name} has no volume ${volume}: ${hint}`, { kind: 'volume', name: volume });
  }
  return notStoppedRefusal(tx.state, vm, 'recreated') ?? busyRefusal(tx.state, vm, 'detachment');
}

/**
 * Applies `volumeRecreate`: replaces a VM's volumes with fresh ones. The old volumes are kept without a VM, in case
 * their data can still be recovered. The VM also loses its `home`: the host that may hold its data outside volumes.
 */
export function applyVolumeRecreate(tx: Transaction, command: VolumeCommand<'volumeRecreate'>): Verdict {
  const vm = tx.state.vm(command.name);
  if (vm === undefined) return notFound('vm', command.name);
  const conflict = staleRequestRefusal('VM', vm, command.ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const names = new Set(command.volumes ?? []);
  const refusal = recreateRefusal(tx, vm, names);
  if (refusal !== undefined) return refusal;
  const { assignment, home: _home, ...rest } = vm;
  const host = assignment === null ? undefined : tx.state.host(assignment.hostId);
  const recreatedNames: string[] = [];
  const oldVolumes: VmVolume[] = [];
  const volumes = vmVolumes(vm).map((volume, position): VmVolume => {
    if (!volume.created || (names.size > 0 && !names.has(volume.name))) return volume;
    recreatedNames.push(volume.name);
    oldVolumes.push(volume);
    const place = host === undefined ? {} : { place: { hostId: host.id, host: host.name, since: tx.index } };
    return { ...emptyVolumeLike(volume, volumeUid(tx.index, position)), ...place };
  });
  if (recreatedNames.length === 0 && vm.home === undefined) return unchanged();
  const refusalPrefix = `VM ${vm.name} cannot get empty volumes beside its old ones`;
  const overQuota = dataQuotaRefusal(tx.state, vm.name, refusalPrefix, {
    before: vmVolumes(vm),
    after: [...volumes, ...oldVolumes],
  });
  if (overQuota !== undefined) return overQuota;
  const images = startImages({ ...vm, volumes }).filter(
    ({ volume }) => volume !== undefined && recreatedNames.includes(volume.name),
  );
  const unusable = imageRefusal(tx.state, vm.name, images);
  if (unusable !== undefined) return unusable;
  const what =
    recreatedNames.length === 0
      ? 'is recreated without the data that it had on its host'
      : `is recreated with ${images.length > 0 ? 'a new' : 'an empty'} ${recreatedNames.join(', ')}`;
  const next: Vm = { ...rest, assignment, ...(volumes.length === 0 ? {} : { volumes }), generation: vm.generation + 1 };
  if (assignment === null && vm.power === 'running') {
    tx.putVmStatus(next, { ...vm.status, phase: 'pending', reason: 'VolumesRecreated', message: 'waits for a host' });
  } else {
    tx.put(withHome(tx.state, next));
  }
  for (const { keep: _, ...volume } of oldVolumes) {
    const successor = volumes.find(({ name }) => name === volume.name);
    tx.put({
      ...volume,
      ...(successor && { recreatedAs: successor.uid }),
      kind: 'volume',
      formerVm: vm.name,
      createdAtMs: tx.atMs,
      modifiedIndex: tx.index,
    });
  }
  const kept = oldVolumes.map((volume) => `${volume.uid} ${placeText(volume)}`).join(', ');
  tx.event(
    aboutVm(vm.name),
    'VolumesRecreated',
    `${what}${kept === '' ? '' : `; its old data is kept as ${kept}`}`,
    'warning',
  );
  return done();
}
