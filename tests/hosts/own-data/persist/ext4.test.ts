/** /persist is a folder on the ext4 of the pool, as after a default installation of NixOS. */
import t from 'tap';
import { tryInContainers } from './containers.ts';

await tryInContainers(t, { type: 'ext4', isWithPool: true, takesOver: 'backup create' });
