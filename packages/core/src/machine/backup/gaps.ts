/** Finds the data of a VM that its backups lack, although its user has not excluded it. */
import { firstFew } from '../../base/first-few.ts';
import { pastedWord } from '../../base/shell-word.ts';
import { claimedDevices, sharesOf } from '../../model/device/device-uses.ts';
import { snapshotIndex } from '../../model/snapshot/snapshot.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { type DataPlace, isBelow } from '../../model/volume/data-place.ts';
import { dataPlaceText, placeAdvice, volumeObstacle } from '../../model/volume/data-place-text.ts';
import { isExcludedFromBackups } from '../../model/volume/protection.ts';
import { declaredVolumes, placesOf, storageOf, unsavedPlaces } from '../../model/volume/vm-data.ts';
import { createdIndexOf } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { hasLabels } from './due.ts';

/** Maximum number of gaps that a message names. */
const NAMED_MAX = 4;

/** Data that the backups of a VM lack. */
export interface BackupGap {
  /** Absent for a folder or device of the spec. */
  readonly place?: DataPlace;
  readonly text: string;
  /** The value of `--backup-exclude` for it. Absent if n3x does not know the place. */
  readonly name?: string;
  /** How backups could get its data. */
  readonly remedy?: string;
}

/** The data of a VM that no backup gets, and that its user has not excluded. */
export function backupGapsOf(vm: Vm): BackupGap[] {
  const { spec, status } = vm;
  const { backupExclude = [] } = spec;
  const isExcluded = (...names: (string | undefined)[]) =>
    names.some((name) => name !== undefined && backupExclude.some((one) => isBelow(name, one)));
  // Before its first build, a guest has no data.
  const places = status.evaluated === undefined ? [] : unsavedPlaces(vm);
  return [
    ...places.flatMap((place): BackupGap | [] => {
      const { type, path, fullPath, mountPoint } = place;
      const text = dataPlaceText(place);
      if (type === 'unknown') return { place, text, remedy: placeAdvice(vm, place) };
      if (isExcluded(path, fullPath, mountPoint)) return [];
      const canBeVolume = storageOf(vm, place) === 'host' && volumeObstacle(place, placesOf(vm)) === undefined;
      return { place, text, name: path, ...(canBeVolume && { remedy: placeAdvice(vm, place) }) };
    }),
    ...sharesOf(spec).flatMap(({ name, mountPoint }) =>
      isExcluded(name, mountPoint) ? [] : { text: `the shared folder ${name}`, name },
    ),
    ...claimedDevices(spec).flatMap((name) =>
      isExcluded(name) ? [] : { text: `any data on the device ${name}`, name },
    ),
  ];
}

/** Whether the VM's newest backup lacks data. That includes a place that has become a volume only since. */
export function hasPartialBackup(vm: Vm): boolean {
  const newest = vm.backups?.good[0];
  if (newest === undefined) return false;
  const takenIndex = newest.base === undefined ? Number.POSITIVE_INFINITY : snapshotIndex(newest.base);
  // A volume with a `line` has replaced an older one.
  const hasNewerPlace = declaredVolumes(vm).some(
    (one) => one.line === undefined && createdIndexOf(one.uid) > takenIndex && !isExcludedFromBackups(one),
  );
  return hasNewerPlace || backupGapsOf(vm).length > 0;
}

function isBackedUp(state: ClusterState, vm: Vm): boolean {
  if (vm.backups?.good[0] !== undefined) return true;
  const schedules = [...state.table('backupschedule').all()];
  return schedules.some(
    ({ name, settings }) => projectOf(name) === projectOf(vm.name) && hasLabels(vm, settings.select),
  );
}

/** Says what the backups of a VM lack, and the ways out. Undefined if they lack nothing, or nobody wants any. */
export function backupGapProblem(state: ClusterState, vm: Vm): string | undefined {
  const gaps = vm.deleting ? [] : backupGapsOf(vm);
  if (gaps.length === 0 || !isBackedUp(state, vm)) return undefined;
  const names = gaps.flatMap(({ name }) => name ?? []);
  const flags = [...(vm.spec.backupExclude ?? []), ...names].map((name) => `--backup-exclude ${pastedWord(name)}`);
  const exclude = `if that is intended, run \`n3xctl vm update ${vm.memberOf?.set ?? vm.name} ${flags.join(' ')}\``;
  const waysOut = [gaps.find(({ remedy }) => remedy)?.remedy, names.length > 0 && exclude].filter(Boolean);
  const texts = gaps.map(({ text }) => text);
  return `its backups lack ${firstFew(texts, NAMED_MAX)}: ${waysOut.join(', or ')}`;
}
