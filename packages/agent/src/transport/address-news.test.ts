import type { Connection } from '@libp2p/interface';
import t from 'tap';
import { PEER_PROTOCOL } from './peer-link.ts';
import { introduce, loopbackMember, stopAll, until } from './test-loopback.ts';

/** Where nothing is. */
const GONE = ['/ip4/127.0.0.1/tcp/1'];

t.test('two that have lost each other hear of one another from a third, without any log', async (t) => {
  const a = await loopbackMember(1);
  const b = await loopbackMember(2);
  const c = await loopbackMember(3);
  t.teardown(() => stopAll(a, b, c));
  const place = ({ id, node }: typeof a, addresses = node.addresses()) => ({ id, peerId: node.peerId, addresses });
  // b and c know of each other only where they were.
  a.transport.setPeers([place(b, GONE), place(c, GONE)]);
  b.transport.setPeers([place(a), place(c, GONE)]);
  c.transport.setPeers([place(a), place(b, GONE)]);
  await until('both reach a', () => b.connected.get(1) === true && c.connected.get(1) === true);
  t.notOk(b.connected.get(3));
  c.transport.announce(c.node.addresses());
  await until('b reaches c', () => b.connected.get(3) === true && c.connected.get(2) === true);
  t.strictSame(b.transport.peer(3)?.addresses, [...c.node.addresses(), ...GONE]);
  b.transport.setPeers([place(a), place(c)]);
  t.strictSame(b.transport.peer(3)?.addresses, c.node.addresses(), 'the state says as much by now');
});

t.test('a host whose addresses change does not wait for connections that no answer comes from', async (t) => {
  const tuning = { checkMs: 20, deadMs: 3_600_000, doubtMs: 100 };
  const a = await loopbackMember(1, { tuning });
  const b = await loopbackMember(2);
  t.teardown(() => stopAll(a, b));
  introduce(a, b);
  await until('they are connected', () => a.connected.get(2) === true && b.connected.get(1) === true);
  // A host that reads nothing is as silent as a host that its old address no longer reaches.
  b.transport.pause();
  a.transport.announce(GONE);
  await until('a gives the connection up', () => a.connected.get(2) === false);
  b.transport.resume();
  await until('they are connected again', () => a.connected.get(2) === true && b.connected.get(1) === true);
  t.pass();
});

t.test('a peer that has moved is spoken to where it is, also if the old connection gives no sign', async (t) => {
  const a = await loopbackMember(1);
  const b = await loopbackMember(2);
  t.teardown(() => stopAll(a, b));
  introduce(a, b);
  await until('they are connected', () => a.connected.get(2) === true && b.connected.get(1) === true);
  const [address = ''] = a.node.addresses();
  const before = a.node.connections(b.node.peerId);
  await b.node.connectToAnyone(address, AbortSignal.timeout(60_000));
  await until('a has both', () => a.node.connections(b.node.peerId).length > before.length);
  b.transport.announce(b.node.addresses().concat(GONE));
  const isSpokenTo = (connection: Connection) =>
    connection.streams.some(({ protocol, direction }) => protocol === PEER_PROTOCOL && direction === 'outbound');
  await until('a uses the new connection', () =>
    a.node.connections(b.node.peerId).some((connection) => !before.includes(connection) && isSpokenTo(connection)),
  );
  t.pass();
});

t.test('a host that restarts its count overrides earlier news about it', async (t) => {
  const a = await loopbackMember(1);
  const b = await loopbackMember(2);
  t.teardown(() => stopAll(a, b));
  introduce(a, b);
  await until('they are connected', () => a.connected.get(2) === true && b.connected.get(1) === true);
  for (const port of [11, 12, 13, 14]) b.transport.announce([`/ip4/127.0.0.1/tcp/${port}`]);
  await until('a has heard the last', () => a.transport.peer(2)?.addresses[0] === '/ip4/127.0.0.1/tcp/14');
  await b.transport.stop();
  const again = await loopbackMember(2, { node: { identity: b.identity } });
  t.teardown(() => stopAll(again));
  again.transport.setPeers([{ id: 1, peerId: a.node.peerId, addresses: a.node.addresses() }]);
  again.transport.announce(again.node.addresses());
  await until('a has heard where it is now', () => a.transport.peer(2)?.addresses[0] === again.node.addresses()[0]);
  t.pass();
});

t.test('another machine at the address of a peer is not taken for it, and is left alone', async (t) => {
  const a = await loopbackMember(1);
  const stranger = await loopbackMember(9);
  const b = await loopbackMember(2);
  t.teardown(() => stopAll(a, stranger, b));
  a.transport.setPeers([{ id: 2, peerId: b.node.peerId, addresses: stranger.node.addresses() }]);
  await until('a has tried', () => a.lines.some(({ event }) => event === 'transport.peerUnavailable'));
  const tries = a.lines.filter(({ event }) => event === 'transport.peerUnavailable');
  t.match(tries[0]?.fields['problem'], /another host answers$/);
  t.equal(a.connected.get(2), undefined);
  // The peer itself comes, whatever address a has of it.
  b.transport.setPeers([{ id: 1, peerId: a.node.peerId, addresses: a.node.addresses() }]);
  await until('they are connected', () => a.connected.get(2) === true && b.connected.get(1) === true);
  t.pass();
});
