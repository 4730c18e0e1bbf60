/** Host networks with systemd-networkd. */
import t from 'tap';
import { passes } from '../trial-command.ts';

t.test('VLANs on a bond', (t) => passes(t, 'tests/hosts/run.ts host-networks'));
