/** A real cluster with a real guest on DRBD. */
import t from 'tap';
import { passes } from '../../trial-command.ts';

t.test('a lost peer, a move and a power cut', (t) => passes(t, 'tests/hosts/machine/mirrors/drbd-cluster.ts'));
