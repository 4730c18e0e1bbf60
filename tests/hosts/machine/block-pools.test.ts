/** All trials of pools on block devices. */
import t from 'tap';
import { passes } from '../trial-command.ts';

for (const type of ['lvm-thin', 'zfs']) t.test(type, (t) => passes(t, `tests/hosts/machine/block-pools.ts ${type}`));
