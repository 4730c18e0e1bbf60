/** A cluster of bbaf659e takes the way through 0.5.0. Two of its hosts are down meanwhile, and get this build directly. */
import t from 'tap';
import { createVms } from '../bench/list.ts';
import { isRefused } from '../compatibility/old-directory.ts';
import { Cluster, type Host, N3XD, n3xd, until } from './cluster.ts';
import { ReleasedBuild } from './released.ts';

const VMS = 300;
const WAIT_MS = 120_000;
const SHORT_LOG = '[raft]\nsnapshot_entries = 200\nkeep_entries = 10';

const cluster = await Cluster.create(3);
const spares = await Cluster.create(1);
t.teardown(() => Promise.all([cluster.destroy(), spares.destroy()]));
const old = await ReleasedBuild.unpack('bbaf659e', cluster.directory);
const previous = await ReleasedBuild.unpack('5c191af5', spares.directory);
for (const host of cluster.hosts) {
  host.program = old.n3xd;
  await host.configure(SHORT_LOG);
}
await cluster.form();
await cluster.addAgents(1, old.n3xd);
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const voter = cluster.host(2);
const agent = cluster.host(3);

const recover = (host: Host) => n3xd(['recover', '--config', host.config]);
const vmsOf = async (host: Host) => (await host.items(['vm', 'list', '--stale'])).length;

async function restart(host: Host, program: string): Promise<void> {
  await host.kill('SIGTERM');
  host.program = program;
  await host.start();
  await until(`${host.name} has a quorum`, WAIT_MS, async () => (await host.call(['vm', 'list'])).code === 0);
}

function reaches(format: number): Promise<boolean> {
  return until(`command format ${format} is in force`, WAIT_MS, async () => {
    const status = await n1.json<{ cluster: { commandFormat: number } }>(['cluster', 'status']);
    return status.cluster.commandFormat === format;
  });
}

await t.test('while the cluster is in its old format, this build stays out of it', async (t) => {
  await agent.kill('SIGTERM');
  await n1.json(['vm', 'create', 'first', '--no-start']);
  t.match(await recover(agent), { code: 1, stderr: /still runs in its old format on n1, n2, n3/ });
  await restart(agent, old.n3xd);
  t.equal(await vmsOf(agent), 1, 'the old build goes on with that directory');
  await agent.kill('SIGKILL');

  await restart(voter, previous.n3xd);
  const spare = await spares.add('fresh');
  await spare.start();
  const joined = await spare.call(['cluster', 'join', await voter.token()]);
  t.match(joined.stderr, /uses command format 7, but the host reads formats 8 to/);
  await spare.kill('SIGKILL');
});

await t.test('a voter that has missed the raise gets the entries from 0.5.0, and votes again', async (t) => {
  await until('the cluster knows that n3 has 0.5.0', WAIT_MS, async () =>
    (await n1.hosts()).some(({ name, facts }) => name === voter.name && facts?.commandFormats[1] === 8),
  );
  await restart(n1, previous.n3xd);
  await voter.kill('SIGKILL');
  await restart(n2, previous.n3xd);
  await reaches(8);

  await isRefused(t, voter);
  t.match(await recover(voter), { code: 0, stdout: /has caught up/ });
  await restart(voter, N3XD);
  await n2.kill('SIGKILL');
  t.match(await voter.call(['vm', 'delete', 'first', '--yes', '--timeout', '60s']), { code: 0 });
  await restart(n2, N3XD);
});

await t.test('an agent that has missed both raises gets a snapshot', async (t) => {
  await restart(n1, N3XD);
  await reaches(9);
  await createVms(n1.socket, VMS);

  await isRefused(t, agent);
  t.match(await recover(agent), { code: 0, stdout: /has caught up/ });
  const logs = await Promise.all([n1, n2, voter].map((host) => host.log()));
  t.match(logs.join(''), /"snapshot\.sending".*"to":4|"to":4.*"snapshot\.sending"/);
  await restart(agent, N3XD);
  await until('it has all VMs', WAIT_MS, async () => (await vmsOf(agent)) === VMS);
  for (const host of [voter, agent]) t.match(await host.call(['audit', 'verify']), { code: 0 });
});
