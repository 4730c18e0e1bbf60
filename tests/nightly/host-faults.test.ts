/** Random faults on hosts with systemd, with the seed of this round. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

const SEED = Number(process.env['N3X_SEED'] ?? 1);

t.test('no VM runs twice or loses data', (t) => passes(t, `tests/hosts/run.ts faults --rounds 20 --seed ${SEED}`));
