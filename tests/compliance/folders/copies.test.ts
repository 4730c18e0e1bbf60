/** The property of folders (story.ts), for each way to take their snapshots, and between file systems. */
import t from 'tap';
import { checkFolderCopies } from './story.ts';

t.setTimeout(3_600_000);

await t.test('a second tree on ext4', (t) => checkFolderCopies(t, { vms: 'ext4' }, { vms: 'ext4' }, 4));
await t.test('snapshots of btrfs', (t) => checkFolderCopies(t, { vms: 'btrfs' }, { vms: 'btrfs' }, 4));
await t.test('reflinks on XFS, to a pool on another disk', (t) =>
  checkFolderCopies(t, { vms: 'xfs' }, { vms: 'ext4', pool: 'btrfs' }, 4),
);
