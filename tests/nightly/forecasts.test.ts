/** The answers of `whatif` on hosts with systemd. */
import t from 'tap';
import { passes } from '../hosts/trial-command.ts';

t.test('the loss of a host ends as forecast', (t) => passes(t, 'tests/hosts/run.ts forecasts'));
