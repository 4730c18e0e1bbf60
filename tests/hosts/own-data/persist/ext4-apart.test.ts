/** /persist is an ext4 of its own. */
import t from 'tap';
import { tryInContainers } from './containers.ts';

await tryInContainers(t, { type: 'ext4', isWithPool: false, takesOver: 'volume adopt' });
