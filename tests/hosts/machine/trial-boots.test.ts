/** A machine keeps a good kernel and returns from a bad one, with real boot loaders. */
import t from 'tap';
import { passes } from '../trial-command.ts';

for (const loader of ['systemd-boot', 'grub'])
  t.test(loader, (t) => passes(t, `tests/hosts/run.ts trial-boots --loader ${loader}`));
