/** Random faults on real daemons and their connections, with the seed of this round. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

const SEED = Number(process.env['N3X_SEED'] ?? 1);

t.test('no VM runs twice', (t) => passes(t, `tests/lab/run.ts --rounds 20 --seed ${SEED}`));
