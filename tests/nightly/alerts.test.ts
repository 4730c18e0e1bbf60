/** The alerts with a real Prometheus. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

t.test('they fire at their thresholds', (t) => passes(t, 'tests/monitoring/run.ts rules'));
t.test('none fires under normal load', (t) => passes(t, 'tests/monitoring/run.ts quiet'));
t.test('each one fires on real daemons', (t) => passes(t, 'tests/monitoring/run.ts trial'));
