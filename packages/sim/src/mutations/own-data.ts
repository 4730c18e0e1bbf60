/** Planted bugs in the care for the images and shares of flakes and modules. */
import { bug, type Mutation } from './mutation.ts';

const OWN = { workload: 'own-data', profile: 'default', hosts: 3, durationMs: 30_000, budget: 30 } as const;

/** The planted bugs of S9. */
export const OWN_DATA_MUTATIONS: readonly Mutation[] = [
  bug('module-places-ignored', 'only the places of a flake keep a VM on its host', OWN, {
    find: 'if (vm.spec.disposable === true) return [];',
    replace: "if (vm.spec.disposable === true || vm.spec.source.kind === 'inline') return [];",
  }),
  bug('start-before-places', 'a host starts a build before the log has its places', OWN, {
    find: '!placesAreKnown(vm, observed)',
    replace: 'false',
  }),
  bug(
    'occupied-place-gets-volume',
    'existing data gets a new, empty volume in its place',
    OWN,
    {
      find: 'place.isOccupied === true || ',
      replace: '',
    },
    {
      find: " || known.some(({ type }) => type === 'unknown')) return vm;",
      replace: ') return vm;',
    },
  ),
  bug('build-drops-volume', 'a build may lack the path of a volume', OWN, {
    find: '...neededVolumes(vm),',
    replace: '',
  }),
  bug(
    'rollback-renames-to-empty',
    'a volume does not follow its mount point into a rollback',
    { ...OWN, profile: 'calm', budget: 100 },
    {
      find: 'if (mountPoint === undefined || places.some(',
      replace: "if (mountPoint === undefined || volume.declared?.path === 'state.img' || places.some(",
    },
  ),
  bug('adoption-of-first-place', 'an adoption takes only its first place', OWN, {
    find: '...added] }, how, added)',
    replace: '...added] }, how, added.slice(0, 1))',
  }),
  bug(
    'adoption-counts-early',
    'an adoption counts when its VM loses its host before the last entry',
    { ...OWN, workload: 'late-adoptions', profile: 'leases', budget: 100 },
    {
      find: 'created || !volumeTransfer.volumes.includes(uid)',
      replace: 'true',
    },
  ),
  bug('transfer-while-it-runs', 'a transfer does not wait for the guest to stop', OWN, {
    find: 'status.reason !== TRANSFERRING || status.observedGeneration !== vm.generation',
    replace: 'false',
  }),
  bug('failed-release-deletes', 'a release deletes the volumes after a failure', OWN, {
    find: "(transfer.type === 'adopt') === (failure === undefined)",
    replace: "transfer.type === 'adopt' && failure === undefined",
  }),
  bug('failed-transfer-stays', 'a failure does not end a transfer', OWN, {
    find: '{ report: { ...report, failure: failure.message.slice(0, 512), ...(isInPlace && { refused: next.uid }) } }',
    replace: 'undefined',
  }),
  bug('removal-discards-data', 'the removal of any VM deletes its images and shares', OWN, {
    find: 'vm.spec.disposable === true && !vm.deleting && ',
    replace: '',
  }),
  bug('adoption-restarts', 'a host stops the guest for an adoption in place', OWN, {
    find: 'volumeTransfer !== undefined && volumeTransfer.isInPlace !== true',
    replace: 'volumeTransfer !== undefined',
  }),
  bug('shared-folder-moves', 'a shared folder does not keep its VM on the host', OWN, {
    find: " === 'host' || isSharedFolder(vm, place));",
    replace: " === 'host');",
  }),
  bug('refused-place-vacated', 'the data of a failed adoption leaves its path', OWN, {
    find: 'volume?.created === true && volume.declared',
    replace: 'volume !== undefined && volume.declared',
  }),
  bug('shared-folder-vacated', 'a shared folder leaves its path', OWN, {
    find: ' && volume.declared?.isShared !== true;',
    replace: ';',
  }),
  bug(
    'awaited-snapshot-used-up',
    'a volume gets the files of a snapshot for which a restore waits',
    { ...OWN, profile: 'calm', budget: 100 },
    {
      find: 'part === undefined || isAwaited(id)',
      replace: 'part === undefined',
    },
  ),
];
