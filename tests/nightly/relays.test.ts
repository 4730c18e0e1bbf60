/** A cluster of the last release with 17 hosts is upgraded under load. Its agents follow relays throughout. */
import { setTimeout as pause } from 'node:timers/promises';
import type { HostView } from '@n3x/core/api/schemas';
import t from 'tap';
import { Cluster, type Host, N3XD, until } from '../e2e/cluster.ts';
import { ReleasedBuild } from '../e2e/released.ts';

t.setTimeout(20 * 60_000);

const cluster = await Cluster.create(3, 'linux');
t.teardown(() => cluster.destroy());
const servers = [...cluster.hosts];
const released = await ReleasedBuild.unpack('5c191af5', cluster.directory);
for (const server of servers) server.program = released.n3xd;
await cluster.form();
const agents = await cluster.addAgents(14, released.n3xd);
const first = cluster.host(0);
const agent = cluster.host(3);

const create = (on: Host, name: string) => on.call(['project', 'create', name]);
const projects = async (on: Host) => (await on.items<{ name: string }>(['project', 'list'])).map(({ name }) => name);
const show = (host: Host) => first.json<HostView>(['host', 'show', host.name]);

/** Hosts have joined in the order of their ids. */
async function relayOf(host: Host): Promise<Host | undefined> {
  const last = [...(await host.log()).matchAll(/"relay":(\d+),"event":"relay.following"/g)].at(-1);
  return cluster.hosts[Number(last?.[1]) - 1];
}

async function allReachable(count: number): Promise<void> {
  await until(`${count} hosts are reachable`, 120_000, async () => {
    const hosts = await first.hosts();
    return hosts.length === count && hosts.every(({ reachable }) => reachable);
  });
}

await t.test('the upgrade loses no write, and no agent of either build follows the leader', async (t) => {
  const made: string[] = [];
  let isDone = false;
  const load = (async () => {
    for (let number = 0; !isDone; number++) {
      if ((await create(cluster.host(number % 17), `p${number}`)).code === 0) made.push(`p${number}`);
      await pause(500);
    }
  })();
  const upgrade = async (hosts: readonly Host[]): Promise<void> => {
    for (const host of hosts) {
      await host.kill('SIGTERM');
      host.program = N3XD;
      await host.start();
    }
    await until('all agents follow the other servers', 120_000, async () => {
      const leader = await cluster.leader();
      return (await Promise.all(agents.map(relayOf))).every((relay) => relay !== undefined && relay !== leader);
    });
  };
  try {
    await upgrade([...agents.slice(7), ...servers]);
    await agent.ok(['project', 'create', 'mixed']);
    await upgrade(agents.slice(0, 7));
  } finally {
    isDone = true;
  }
  await load;
  await allReachable(17);
  t.ok(made.length >= 10, `${made.length} writes`);
  for (const host of cluster.hosts) {
    const found = await projects(host);
    t.same(
      made.filter((name) => !found.includes(name)),
      [],
      host.name,
    );
  }
});

await t.test('a VM runs on an agent, and another agent shows its log', async (t) => {
  await agent.ok(['vm', 'create', 'web', '--memory', '256M', '--host', 'n5', '--wait'], { timeoutMs: 300_000 });
  t.match(await agent.ok(['vm', 'logs', 'web']), /n3x-guest-ready/);
});

await t.test('an agent leaves a frozen relay', async (t) => {
  const relay = await relayOf(agent);
  await relay?.kill('SIGSTOP');
  t.teardown(async () => void (await relay?.kill('SIGCONT')));
  await until('a write goes through', 60_000, async () => (await create(agent, 'frozen')).code === 0);
  t.not((await relayOf(agent))?.name, relay?.name);
});

await t.test('a new agent gets the state from a relay, changes its key, and leaves', async (t) => {
  await cluster.addAgents(1);
  const late = cluster.host(17);
  t.ok((await projects(late)).includes('frozen'));
  t.ok(await relayOf(late));
  const { peerId } = await show(late);
  await first.ok(['host', 'rekey', late.name]);
  await until('the log has its new key', 60_000, async () => (await show(late)).peerId !== peerId);
  await late.ok(['cluster', 'leave', '--yes']);
  await allReachable(17);
});

await t.test('with 16 hosts, agents work as before', async (t) => {
  await cluster.host(16).ok(['cluster', 'leave', '--yes']);
  await allReachable(16);
  await agent.ok(['project', 'create', 'direct']);
  t.ok((await projects(cluster.host(4))).includes('direct'));
});
