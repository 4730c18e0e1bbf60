/** /persist is a btrfs of its own, and the share is a subvolume. */
import t from 'tap';
import { tryInContainers } from './containers.ts';

await tryInContainers(t, { type: 'btrfs', isWithPool: false, takesOver: 'backup create' });
