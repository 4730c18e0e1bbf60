/** Planted bugs of images. */
import type { Mutation } from './mutation.ts';

function bug(name: string, summary: string, find: string, replace: string, workload = 'images'): Mutation {
  return { name, summary, workload, profile: 'default', budget: 40, rewrites: [{ find, replace }] };
}

/** The planted bugs of images. */
export const IMAGE_MUTATIONS: readonly Mutation[] = [
  bug(
    'volume-before-image',
    'a volume is created empty while its image is on its way',
    'else if (image !== undefined) offer(',
    'else offer(',
  ),
  bug(
    'start-before-cdrom',
    'a VM starts before its CD-ROM is on its host',
    'if (copyOn(image, hostId)?.isWhole) return undefined;',
    'return undefined;',
  ),
  bug(
    'cdrom-stays',
    'a CD-ROM is never taken out of a running VM',
    'id === (found.cdroms?.[at] ?? null)',
    'id === null || id === found.cdroms?.[at]',
  ),
  bug(
    'removed-key-forgotten',
    'a VM forgets the ssh key that an update has replaced',
    '?? []), ...keysOf(vm.spec)];',
    '?? [])];',
  ),
  bug('keys-not-retried', 'a guest keeps its keys after one failure of its agent', " || keysState === 'failed'", ''),
  bug(
    'old-key-in-silence',
    'a guest without an agent keeps a removed key, and its VM does not say so',
    'const hasBooted = hasBootedSince(vm, vm.keyChange, found);',
    'const hasBooted = true;',
  ),
  bug(
    'image-cut-off',
    'a volume is made from an image that has turned out larger',
    '&& mismatchOf(image, use) === undefined ? image.id',
    '? image.id',
  ),
  bug(
    'needed-image-deleted',
    'an image is deleted although a VM needs it',
    'const users = usersOf(tx.state, name);',
    'const users: string[] = [];',
  ),
  bug(
    'failed-download-kept',
    'a host keeps the files of a download that has failed',
    'copy === undefined ? drop(view, id) : make(',
    'copy === undefined ? {} : make(',
  ),
  bug(
    'download-not-taken-over',
    'an image waits for ever for a dead host',
    'away(hostId) >= WORK_AWAY_MS || ',
    '',
    'image-losses',
  ),
];
