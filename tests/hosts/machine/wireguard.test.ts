/** Runs `networks/vpn.test.ts` in a machine, whose kernel has WireGuard. It needs `wg` and `tcpdump`. */
import t from 'tap';
import { PACKAGE } from '../host-root.ts';
import { Lab } from '../lab.ts';

const LIMIT_MS = 3_600_000;
t.setTimeout(LIMIT_MS);

const lab = await Lab.start({ hosts: 1, kind: 'machine' });
t.teardown(() => lab.destroy());
const host = lab.host('n1');
await host.daemon('stop');
const trial = `${PACKAGE}/lib/n3x/tests/hosts/networks/vpn.test.ts`;
const [command, ...args] = await host.enter([
  'env',
  'N3X_WIREGUARD=yes',
  `${PACKAGE}/lib/node`,
  '--no-warnings',
  trial,
]);
await t.spawn(command, args, { timeout: LIMIT_MS }, 'in a machine');
