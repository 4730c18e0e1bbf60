/** Planted bugs of images. */
import { bug, type Mutation } from './mutation.ts';

const IMAGES = { workload: 'images', profile: 'default', budget: 40 } as const;

/** The planted bugs of images. */
export const IMAGE_MUTATIONS: readonly Mutation[] = [
  bug('volume-before-image', 'a volume is created empty while its image is on its way', IMAGES, {
    find: 'if (image !== undefined)\n      offer(input, steps, ',
    replace: 'offer(input, steps, ',
  }),
  bug('start-before-cdrom', 'a VM starts before its CD-ROM is on its host', IMAGES, {
    find: 'if (copyOn(image, hostId)?.isWhole) return undefined;',
    replace: 'return undefined;',
  }),
  bug('cdrom-stays', 'a CD-ROM is never taken out of a running VM', IMAGES, {
    find: 'id === (observed.cdroms?.[drive] ?? null)',
    replace: 'id === null || id === observed.cdroms?.[drive]',
  }),
  bug('removed-key-forgotten', 'a VM forgets the ssh key that an update has replaced', IMAGES, {
    find: '?? []), ...keysOf(vm.spec)];',
    replace: '?? [])];',
  }),
  bug('keys-not-retried', 'a guest keeps its keys after one failure of its agent', IMAGES, {
    find: " || keysState === 'failed'",
    replace: '',
  }),
  bug('old-key-in-silence', 'a guest without an agent keeps a removed key, and its VM does not say so', IMAGES, {
    find: 'const hasBooted = hasBootedSince(vm, vm.keyChange, found);',
    replace: 'const hasBooted = true;',
  }),
  bug('image-cut-off', 'a volume is made from an image that has turned out larger', IMAGES, {
    find: '&& mismatchOf(image, use) === undefined ? image.id',
    replace: '? image.id',
  }),
  bug('needed-image-deleted', 'an image is deleted although a VM needs it', IMAGES, {
    find: 'const users = usersOf(tx.state, name);',
    replace: 'const users: string[] = [];',
  }),
  bug('image-loses-snapshot', 'the snapshot of a VM expires while an image is made from it', IMAGES, {
    find: 'if (state.indexes.images.madeFrom(id) !== undefined) return true;',
    replace: '',
  }),
  bug('image-snapshot-stays', 'the snapshot of a VM outlives the making of its image', IMAGES, {
    find: "if (purpose === 'image') return false;",
    replace: "if (purpose === 'image') return true;",
  }),
  bug('failed-download-kept', 'a host keeps the files of a download that has failed', IMAGES, {
    find: 'copy === undefined ? drop(view, id) : make(',
    replace: 'copy === undefined ? {} : make(',
  }),
  bug(
    'download-not-taken-over',
    'an image waits for ever for a dead host',
    { ...IMAGES, workload: 'image-losses' },
    { find: 'away(hostId) >= WORK_AWAY_MS || ', replace: '' },
  ),
];
