/** The gaps that come from a guest's data outside its volumes. Each costs backups, moves and failover alike. */

import type { Ability, Gap } from '../api/gap-routes.ts';
import { nixString } from '../base/nix-text.ts';
import { pastedWord } from '../base/shell-word.ts';
import { backupGapsOf } from '../machine/backup/gaps.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Vm } from '../model/vm/vm.ts';
import type { DataPlace } from '../model/volume/data-place.ts';
import { dataPlacesText, HOST_FOLDER_TEXT, refusalOf, volumeObstacle } from '../model/volume/data-place-text.ts';
import { bindingPlaces, isSharedFolder, placesOf, storageOf } from '../model/volume/vm-data.ts';
import { declaredAs, optionFix } from './fixes.ts';

/** What can be done about a place. */
type Kind = 'unknown' | 'own' | 'adoptable' | 'refused' | 'pinned' | 'remote' | 'shared' | 'fixed';

function kindOf(vm: Vm, place: DataPlace): Kind {
  if (place.type === 'unknown') return 'unknown';
  if (storageOf(vm, place) === 'shared') return 'shared';
  if (isSharedFolder(vm, place)) return 'pinned';
  if (volumeObstacle(place, placesOf(vm)) !== undefined) return place.isRemote === true ? 'remote' : 'fixed';
  if (refusalOf(vm, place) !== undefined) return 'refused';
  return place.role === 'host' ? 'adoptable' : 'own';
}

/** Gives up the backups of data that cannot have any. That ends the warning, and closes no gap. */
const ELSEWHERE = 'No option lets n3x back that up: do so by other means, and name it in `backupExclude`.';

function causeOf(state: ClusterState, vm: Vm, kind: Kind, places: readonly DataPlace[]): Omit<Gap, 'lacks'> {
  const named = dataPlacesText(places);
  const is = places.length === 1 ? 'is' : 'are';
  const adopt = `n3xctl volume adopt ${vm.name}`;
  switch (kind) {
    case 'unknown': {
      const commands = [`n3xctl vm update ${declaredAs(state, vm).name} --rebuild`];
      return { code: 'DataUnknown', message: 'n3x does not know its disks and shares', commands };
    }
    case 'own':
    case 'adoptable': {
      const commands = [`${adopt} ${places.map(({ path }) => pastedWord(path)).join(' ')}`];
      const advice =
        kind === 'own'
          ? 'That copies and restarts nothing. A backup or a limit of loss does it too.'
          : `${HOST_FOLDER_TEXT}.`;
      return { code: 'NoVolume', message: `${named} ${is} in no volume`, commands, advice };
    }
    case 'refused':
      return {
        code: 'DataRefused',
        message: places.flatMap((one) => refusalOf(vm, one) ?? []).join('; '),
        advice: `Then run \`${adopt}\`.`,
      };
    case 'pinned': {
      const advice = `No option closes this while they do. Afterwards, run \`${adopt} ${places.map(({ path }) => pastedWord(path)).join(' ')} --exclusive\`.`;
      return { code: 'FolderShared', message: `the host or another guest also uses ${named}`, advice };
    }
    case 'remote': {
      const paths = [...(vm.spec.sharedStorage ?? []), ...places.map(({ path }) => path)];
      const flags = paths.map((path) => `--shared-storage ${pastedWord(path)}`).join(' ');
      const fix = optionFix(state, vm, { sharedStorage: `[ ${paths.map(nixString).join(' ')} ]` }, flags);
      const advice = `All hosts must mount that path from one server. ${ELSEWHERE}`;
      return { code: 'NotShared', message: `n3x does not know whether other hosts have ${named}`, ...fix, advice };
    }
    case 'shared':
      return { code: 'SharedStorage', message: `${named} ${is} on shared storage`, advice: ELSEWHERE };
    case 'fixed': {
      const [first] = places;
      const message = `${named} ${first && volumeObstacle(first, placesOf(vm))}`;
      return { code: 'DataFixed', message, advice: 'Nothing closes this while its configuration has that.' };
    }
  }
}

/** One gap for each group of places that have the same cost and the same way out. */
export function dataGaps(state: ClusterState, vm: Vm): Gap[] {
  // Before its first build, a guest has no data.
  if (vm.status.evaluated === undefined) return [];
  const backupGaps = backupGapsOf(vm);
  const binding = bindingPlaces(vm);
  const found = placesOf(vm).flatMap((place) => {
    const isUnsaved = vm.spec.disposable !== true && backupGaps.some((one) => one.place === place);
    const lacks: Ability[] = [
      ...(isUnsaved ? (['backups'] as const) : []),
      ...(binding.includes(place) ? (['moves', 'failover'] as const) : []),
    ];
    return lacks.length > 0 ? { place, lacks, kind: kindOf(vm, place) } : [];
  });
  const groups = Map.groupBy(found, ({ kind, lacks, place }) => `${kind} ${lacks} ${kind === 'fixed' && place.path}`);
  const ofPlaces = [...groups.values()].flatMap((group) => {
    const [first] = group;
    const places = group.map(({ place }) => place);
    return first === undefined ? [] : { ...causeOf(state, vm, first.kind, places), lacks: first.lacks };
  });
  const others = backupGaps.flatMap(({ place, text }): Gap | [] =>
    place === undefined
      ? { code: 'HostData', lacks: ['backups'], message: `${text} is in no volume`, advice: ELSEWHERE }
      : [],
  );
  return [...ofPlaces, ...others];
}
