/**
 * `host shape` takes the quorum from real daemons. The kernel of containers may lack netem, so a queue without room stands
 * in for a loss of 100 %. `machine/shaping.test.ts` has the real one.
 */
import type { HostView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';

const PATIENCE_MS = 180_000;
const TC = `#!/bin/sh
sed 's/netem.*loss 100%.*/pfifo limit 0/; s/netem.*duplicate.*/absent/; s/netem.*/pfifo/' | /etc/tc "$@"
`;

const lab = await Lab.start();
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const n3 = lab.host('n3');
const ctl = (line: string) => n1.ctl([...line.split(' '), '--timeout', '2m'], { timeoutMs: PATIENCE_MS });
const soon = (what: string, holds: () => Promise<boolean>) => until(what, PATIENCE_MS, holds);
const stepOf = async ({ name }: Host) => (await n1.ask<HostView>(`/v1/hosts/${name}`)).shape?.step;
const reaches = async (host: Host) =>
  (await n1.run(['busybox', 'ping', '-c', '1', '-W', '1', await host.address()])).code === 0;
const traces = (host: Host) => host.must(['sh', '-c', 'ip link; nft list tables']);

for (const host of [n2, n3]) {
  await host.write({ 'etc/double': TC });
  await host.must([
    'sh',
    '-ec',
    'tc=$(command -v tc); cp $tc /etc; chmod +x /etc/double; mount --bind /etc/double $tc',
  ]);
}
await lab.form();

await t.test('a failure is told until it is cleared', async (t) => {
  t.match(await ctl('host shape n2 lossy'), { code: 1, stderr: /lacks the module sch_netem/ });
  t.match((await ctl('cluster status')).stdout, /n2.*profile lossy has failed/);
  t.notMatch(await traces(n2), /n3(x_)?shap/);
  t.match(await ctl('host shape n2 default'), { stdout: 'host n2: not shaped' });
});

await t.test('it outlasts a restart of n3xd, and ends on request or with a reload of the firewall', async (t) => {
  t.match(await ctl('host shape n2 satellite'), { stdout: 'host n2: shaped as satellite for 10m' });
  await n2.daemon('restart');
  await lab.isWhole();
  await ctl('host shape n3 satellite');
  await n3.must(['nft', 'flush', 'ruleset']);
  await soon('n3 has failed', async () => (await stepOf(n3)) === 'failed');
  t.match((await ctl('host show n3')).stdout, /Shape: .*removed it early/);
  t.match((await ctl('host show n2')).stdout, /Shape: .*satellite for 10m.*ends that/);
  await ctl('host shape n2 default');
  t.notMatch(await traces(n2), /n3(x_)?shap/);
});

await t.test('the quorum comes back by itself, and so does the link of a host without n3xd', async (t) => {
  await ctl('network profile create dead --loss 100%');
  for (const host of [n2, n3]) {
    t.match(await ctl(`host shape ${host.name} dead --for 60s --no-wait`), { code: 0 });
    await soon(`${host.name} is cut off`, async () => !(await reaches(host)));
  }
  await n3.signalDaemon('SIGKILL');
  await n3.daemon('stop');
  t.not((await n1.ctl(['host', 'list', '--timeout', '3s'])).code, 0);
  t.match((await ctl('host show n2 --stale')).stdout, /Shape: .*profile dead/);
  await soon('n2 has reported the end', async () => (await stepOf(n2)) === undefined);
  await soon('n3 has its link', () => reaches(n3));
  await n3.daemon('start');
  await soon('n3 has reported', async () => (await stepOf(n3)) !== 'asked');
  t.notMatch(await traces(n3), /n3(x_)?shap/);
});
