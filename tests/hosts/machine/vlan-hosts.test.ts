/** Two machines with n3xd's own service on a tagged VLAN. */
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';

const PATIENCE_MS = 1_200_000;
t.setTimeout(3 * PATIENCE_MS);

const lab = await Lab.start({
  hosts: 2,
  kind: 'machine',
  configuration: '[network]\ntrunk = "host0"',
});
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
/** Repeats a command until it works, since hosts this slow lose their leader now and then. */
const ctl = (line: string) =>
  until(line, PATIENCE_MS, async () => {
    const stdout = await n1.must(['n3xctl', '--timeout', '5m', ...line.split(' ')], { timeoutMs: 360_000 });
    process.stderr.write(`$ n3xctl ${line}\n${stdout}`);
    return stdout;
  });

await t.test('a network made with n3xctl connects the hosts', { timeout: 3 * PATIENCE_MS }, async (t) => {
  await lab.form();
  await ctl('network create office --vlan 20 --ipv4 172.20.0.0/24');
  t.match(await ctl('network check office'), /n1 +1 of 1 +none\nn2 +1 of 1 +none/);
});
