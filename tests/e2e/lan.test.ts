/** Hosts on realistic networks, each with its own addresses, and n3xd with its default configuration. */

import type { HostView } from '@n3x/core/api/schemas';
import type { Test } from 'tap';
import { Cluster, type Host, until } from './cluster.ts';
import { bridge, HostNetwork, hostOn, inOwnNetwork } from './lan.ts';

/** How long hosts may take to find each other on a machine that is busy, in ms. */
const FOUND_MS = 120_000;

/** Waits until `asked`, with a quorum, sees every host reachable at the first of its addresses. */
async function allAt(asked: Host, addresses: readonly string[]): Promise<void> {
  await until(`${asked.name} sees all at ${addresses.join(', ')}`, FOUND_MS, async () => {
    const answer = await asked.call(['host', 'list', '-o', 'json'], { timeoutMs: 10_000 });
    if (answer.code !== 0) return false;
    const { items } = JSON.parse(answer.stdout) as { items: readonly HostView[] };
    const at = items.filter(({ reachable }) => reachable).map((host) => host.addresses[0]?.split('/')[2]);
    return at.join() === addresses.join();
  });
}

async function inside(t: Test): Promise<void> {
  await bridge('lan');
  await bridge('office');

  await t.test('hosts join over the wire, and find each other again when their addresses change', async (t) => {
    const cluster = await Cluster.create(0);
    t.teardown(() => cluster.destroy());
    const networks: HostNetwork[] = [];
    // The last host follows the others and has no vote. Nobody looks for others by multicast.
    for (const number of [1, 2, 3, 4]) {
      const network = await HostNetwork.create(t);
      await network.plug('lan', 'eth0', [`192.0.2.${number}/24`]);
      networks.push(network);
      await hostOn(cluster, network, `n${number}`, 'discovery = false', number === 4 ? 'agent' : 'server');
    }
    const one = cluster.host(0);
    const two = cluster.host(1);
    const three = cluster.host(2);
    const four = cluster.host(3);
    const move = (n: number, from: string, to: string) =>
      networks[n - 1]?.readdress('eth0', [`${from}/24`], [`${to}/24`]);

    await one.json(['cluster', 'init']);
    for (const host of [two, three, four]) await host.json(['cluster', 'join', await one.token()]);
    await allAt(two, ['192.0.2.1', '192.0.2.2', '192.0.2.3', '192.0.2.4']);
    await until('three vote', 60_000, async () => {
      const items = await one.hosts();
      return items.filter(({ membership }) => membership === 'voter').length === 3;
    });

    await Promise.all([2, 3].map((n) => move(n, `192.0.2.${n}`, `192.0.2.10${n}`)));
    await allAt(one, ['192.0.2.1', '192.0.2.102', '192.0.2.103', '192.0.2.4']);
    t.pass('two of three voters have moved at the same time');

    // Without the first host the other two have to find each other before anything gets into the log.
    await one.kill('SIGKILL');
    await Promise.all([2, 3].map((n) => move(n, `192.0.2.10${n}`, `192.0.2.20${n}`)));
    await allAt(four, ['192.0.2.202', '192.0.2.203', '192.0.2.4']);
    t.pass('two that had no quorum have learned of each other from a host without a vote');
  });

  await t.test(
    'when no address holds any more, members and joining hosts find the others on the network',
    async (t) => {
      const cluster = await Cluster.create(0);
      t.teardown(() => cluster.destroy());
      const one = await HostNetwork.create(t);
      const two = await HostNetwork.create(t);
      const late = await HostNetwork.create(t);
      await one.plug('lan', 'eth0', ['192.0.2.1/24']);
      await two.plug('lan', 'eth0', ['192.0.2.2/24']);
      const a = await hostOn(cluster, one, 'n1');
      const b = await hostOn(cluster, two, 'n2');
      await a.json(['cluster', 'init']);
      await b.json(['cluster', 'join', await a.token()]);
      await allAt(b, ['192.0.2.1', '192.0.2.2']);
      const old = await a.token();
      await one.readdress('eth0', ['192.0.2.1/24'], ['198.51.100.1/24']);
      await two.readdress('eth0', ['192.0.2.2/24'], ['198.51.100.2/24']);
      await allAt(b, ['198.51.100.1', '198.51.100.2']);
      t.pass('both have moved at the same time');

      await late.plug('lan', 'eth0', ['198.51.100.3/24']);
      const c = await hostOn(cluster, late, 'n3');
      await c.json(['cluster', 'join', old], { timeoutMs: 60_000 });
      await allAt(a, ['198.51.100.1', '198.51.100.2', '198.51.100.3']);
      t.pass('a token from before the move still leads to the cluster');
    },
  );

  await t.test('hosts with IPv6 alone, and one with an interface that the other does not reach', async (t) => {
    const cluster = await Cluster.create(0);
    t.teardown(() => cluster.destroy());
    const both = await HostNetwork.create(t);
    const single = await HostNetwork.create(t);
    await both.plug('office', 'eth0', ['2001:db8:1::1/64', '10.1.0.1/24']);
    await both.ip('route', 'add', 'default', 'via', '10.1.0.254');
    await both.plug('lan', 'eth1', ['2001:db8:2::1/64']);
    await single.plug('lan', 'eth0', ['2001:db8:2::2/64']);
    const a = await hostOn(cluster, both, 'n1');
    const b = await hostOn(cluster, single, 'n2');
    await a.json(['cluster', 'init']);
    await b.json(['cluster', 'join', await a.token()]);
    await until('both are reached', FOUND_MS, async () => (await b.hosts()).every(({ reachable }) => reachable));
    t.strictSame(
      (await b.hosts()).map(({ addresses }) => addresses),
      [
        ['/ip4/10.1.0.1/tcp/7420', '/ip6/2001:db8:1::1/tcp/7420', '/ip6/2001:db8:2::1/tcp/7420'],
        ['/ip6/2001:db8:2::2/tcp/7420'],
      ],
    );
  });
}

await inOwnNetwork(import.meta.url, 'lan', inside);
