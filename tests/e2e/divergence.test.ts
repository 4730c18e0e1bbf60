/** Real daemons find a host with one changed record, and give it a fresh state while its guest runs. */
import type { ClusterStatus } from '@n3x/core/api/schemas';
import t from 'tap';
import { restartAltered } from './altered-state.ts';
import { Cluster, type Host, until } from './cluster.ts';
import { isFrozen, processOf } from './processes.ts';

t.setTimeout(10 * 60_000);

const cluster = await Cluster.formed(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n3 = cluster.host(2);

const statusOn = (host: Host) => host.json<ClusterStatus>(['cluster', 'status']);

async function warned(): Promise<string[]> {
  const { warnings = [] } = await statusOn(n1);
  return warnings.filter(({ code }) => code === 'StateDiffers').map(({ name }) => name);
}

await cluster.takesVms();
const flake = `${await cluster.helloFlake()}#hello`;
await n1.json(['vm', 'create', 'hello', '--flake', flake, '--host', 'n3', '--ready', 'process']);
const pid = await until('hello runs', 120_000, async () => {
  const { phase, status } = await n1.vm('hello');
  return phase === 'running' && status.pid;
});
const guest = await processOf(pid);

await t.test('a warning, a metric and doctor name the host', async (t) => {
  t.match(await n1.call(['host', 'resync', 'n3']), { code: 0, stdout: /nothing was done/ });
  await restartAltered(n3);
  await until('there is a warning', 60_000, async () => (await warned()).length > 0);
  t.same(await warned(), ['n3']);
  t.equal((await statusOn(n3)).cluster.name, 'altered');
  const metrics = await (await cluster.leader()).ok(['api', 'GET', '/v1/metrics']);
  t.same(metrics.match(/(?<=^n3x_state_differs.*peer=")\w+(?=".* 1$)/gm), ['n3']);
  t.match((await n1.call(['doctor'])).stdout, /the state of n3 differs.*n3xctl host resync n3/s);
});

await t.test('it takes a fresh state, which outlasts its daemon', async (t) => {
  t.match(await n1.call(['host', 'resync', 'n3'], { timeoutMs: 150_000 }), {
    code: 0,
    stdout: /agrees with the others/,
  });
  t.same(await warned(), []);
  await n3.kill('SIGKILL');
  await n3.start();
  const { cluster: record } = await until('n3 answers', 60_000, () => statusOn(n3));
  t.same(record, (await statusOn(n1)).cluster);
  t.ok(guest);
  t.same([await processOf(pid), await isFrozen(pid)], [guest, false], 'its guest was not touched');
});
