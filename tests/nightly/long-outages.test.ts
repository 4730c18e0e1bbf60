/** All cables of the lab are out for 90 seconds, and then for ten minutes. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

process.env['N3X_OUTAGE_SECONDS'] = '90,600';

t.test('each guest goes on in its process', (t) => passes(t, 'tests/hosts/outages.test.ts'));
