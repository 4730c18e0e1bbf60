/** /persist is a folder on the btrfs of the pool, and the share is a subvolume. */
import t from 'tap';
import { tryInContainers } from './containers.ts';

await tryInContainers(t, { type: 'btrfs', isWithPool: true, takesOver: 'volume adopt' });
