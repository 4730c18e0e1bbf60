/** One story of the property of folders (story.ts), for the gate. */
import t from 'tap';
import { checkFolderCopies } from './story.ts';

t.setTimeout(3_600_000);

await t.test('from ext4 to btrfs', (t) => checkFolderCopies(t, { vms: 'ext4' }, { vms: 'btrfs' }, 1));
