import { once } from 'node:events';
import { connect } from 'node:net';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { Handshakes } from './handshakes.ts';
import { loopbackMember, stopAll, until } from './test-loopback.ts';

t.setTimeout(5 * 60_000);

/** The first message of multistream-select. libp2p answers it with the same. */
const GREETING = '\x13/multistream/1.0.0\n';

t.test(
  'a busy server lets few strangers begin a handshake and refuses the others, but another server passes',
  async (t) => {
    const server = await loopbackMember(1);
    t.teardown(() => stopAll(server));
    const other = { id: 2, peerId: 'other', addresses: ['/ip4/127.0.0.2/tcp/1'] };
    server.transport.setPeers([other], { only: new Set([2]), answers: true });
    const port = Number(server.node.addresses()[0]?.split('/')[4]);
    const isAnswered = async (localAddress: string): Promise<boolean> => {
      const socket = connect({ port, host: '127.0.0.1', localAddress });
      socket.write(GREETING);
      const answer = once(socket, 'data').then(() => true);
      return await Promise.race([answer, once(socket, 'close').then(() => false)])
        .catch(() => false)
        .finally(() => socket.destroy());
    };
    // With an immediate always due, the event loop is never idle.
    let immediate = setImmediate(function again() {
      immediate = setImmediate(again);
    });
    t.teardown(() => clearImmediate(immediate));
    const strangers = Array.from({ length: 150 }, () => isAnswered('127.0.0.3'));
    t.ok(await isAnswered('127.0.0.2'));
    const begun = (await Promise.all(strangers)).filter(Boolean).length;
    t.ok(begun >= 8 && begun < 60, `${begun} of 150 have begun`);
  },
);

t.test('a complete handshake frees its place', async (t) => {
  const handshakes = new Handshakes();
  const begun: number[] = [];
  const dial = (remotePort: number): void =>
    handshakes.take(
      Object.assign(new PassThrough(), { remotePort, remoteAddress: `192.0.2.${remotePort}` }) as never,
      () => begun.push(remotePort),
    );
  for (let port = 1; port <= 8; port++) dial(port);
  const { idleTime } = performance.nodeTiming;
  await until('it has earned another', () => performance.nodeTiming.idleTime > idleTime + 20);
  handshakes.opened('peer', '/ip4/192.0.2.3/tcp/3/p2p/peer', 'inbound');
  dial(9);
  t.equal(begun.length, 9);
});

t.test('a server is known by any spelling of its address, and by that of its last connection', async (t) => {
  const handshakes = new Handshakes();
  t.teardown(() => handshakes.stop());
  const passes = (remoteAddress: string): boolean => {
    let hasBegun = false;
    handshakes.take(Object.assign(new PassThrough(), { remoteAddress }) as never, () => {
      hasBegun = true;
    });
    return hasBegun;
  };
  for (let host = 1; host <= 8; host++) passes(`198.51.100.${host}`);
  const servers = [{ id: 2, peerId: 'n2', addresses: ['/ip6/2001:DB8:0:0::1/tcp/1', '/dns/n2.example.org/tcp/1'] }];
  handshakes.setServers(servers);
  t.same([passes('2001:db8::1'), passes('::ffff:192.0.2.9')], [true, false]);
  handshakes.opened('stranger', '/ip4/192.0.2.8/tcp/1', 'outbound');
  handshakes.opened('n2', '/ip4/192.0.2.9/tcp/1', 'outbound');
  handshakes.setServers(servers);
  t.same([passes('::ffff:192.0.2.9'), passes('192.0.2.8')], [true, false]);
  handshakes.setServers([]);
  t.notOk(passes('192.0.2.9'));
});

t.test('agents that dial together all get in', async (t) => {
  const server = await loopbackMember(1);
  const ids = Array.from({ length: 24 }, (_, at) => at + 2);
  const agents = await Promise.all(ids.map((id) => loopbackMember(id, { node: { dialFrom: `127.1.0.${id}` } })));
  t.teardown(() => stopAll(server, ...agents));
  const peers = [server, ...agents].map(({ id, node }) => ({ id, peerId: node.peerId, addresses: node.addresses() }));
  server.transport.setPeers(peers, { only: new Set(), answers: true });
  for (const { transport } of agents) transport.setPeers(peers, { only: new Set([1]), answers: false });
  await t.resolves(until('all are connected', () => ids.every((id) => server.connected.get(id) === true)));
});
