/** A host of a released build is off while its peers are upgraded and compact their logs many times. Then it returns. */
import t from 'tap';
import { createVms } from '../bench/list.ts';
import { Cluster, type Host, N3XD, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

const VMS = 1_000;
const WAIT_MS = 120_000;

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const late = cluster.host(2);
const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
for (const host of cluster.hosts) {
  host.program = released.n3xd;
  await host.configure('[raft]\nsnapshot_entries = 100\nkeep_entries = 10');
}
await cluster.form();

async function upgrade(host: Host): Promise<void> {
  await host.kill('SIGTERM');
  host.program = N3XD;
  await host.start();
}

/** The number of VMs in the host's own copy of the state. */
async function vmsOf(host: Host): Promise<number> {
  return (await host.items(['vm', 'list', '--stale'])).length;
}

async function isRaised(): Promise<boolean> {
  const items = await n1.items<{ reason: string }>(['events', '--kind', 'cluster']);
  return items.some(({ reason }) => reason === 'CommandFormatRaised');
}

await t.test('it reads the snapshot of the newer build, and counts for the quorum', async (t) => {
  await late.kill('SIGKILL');
  for (const host of [n1, n2]) await upgrade(host);
  await until('the cluster has a quorum', WAIT_MS, async () => (await n1.ctl(['vm', 'list'])).code === 0);
  await createVms(n1.socket, VMS);
  t.notOk(await isRaised(), 'the command format waits for the absent host');

  await late.start();
  await until('it has all VMs', WAIT_MS, async () => (await vmsOf(late)) === VMS);
  t.match(await late.log(), /"snapshot\.restored"/);
  await n2.kill('SIGKILL');
  t.match(await late.call(['vm', 'delete', 'vm-0', '--yes', '--timeout', '60s']), { code: 0 });
  await n2.start();
});

await t.test('it is upgraded last, and loses nothing', async (t) => {
  await upgrade(late);
  await until('the newest command format is in force', WAIT_MS, isRaised);
  for (const host of cluster.hosts) {
    await until(`${host.name} has the VMs`, WAIT_MS, async () => (await vmsOf(host)) === VMS - 1);
  }
  t.match(await late.call(['vm', 'show', `vm-${VMS - 1}`]), { code: 0 });
});
