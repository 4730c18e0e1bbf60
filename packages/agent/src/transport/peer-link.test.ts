import { once } from 'node:events';
import { WIRE_VERSION } from '@n3x/core/wire/codec';
import t, { type Test } from 'tap';
import { PEER_PROTOCOL, PeerLink } from './peer-link.ts';
import { loopbackMember, loopbackNode, stopAll, TEST_CLUSTER, until } from './test-loopback.ts';
import { DEFAULT_TUNING } from './tuning.ts';

/** The test moves the clock by so much that real delays do not count. */
const SLOW_MS = 3_600_000;

/** Whether a doubted link still waits for its answer after `SLOW_MS`, when its pongs have taken these times. */
async function isPatientAfter(t: Test, pongsMs: readonly number[]): Promise<boolean> {
  const own = await loopbackNode();
  const other = await loopbackMember(2);
  other.transport.setPeers([{ id: 1, peerId: own.node.peerId, addresses: [] }]);
  const ignore = () => undefined;
  const link = new PeerLink({
    node: own.node,
    peer: { id: 2, peerId: other.node.peerId, addresses: other.node.addresses() },
    hello: { type: 'hello', version: WIRE_VERSION, clusterId: TEST_CLUSTER, hostId: 1 },
    tuning: { ...DEFAULT_TUNING, deadMs: 10 * SLOW_MS },
    backoff: () => [50, 50],
    log: ignore,
    onConnected: ignore,
    onSuperseded: ignore,
    onUnknown: ignore,
    onOtherKey: ignore,
  });
  t.teardown(() => {
    link.close();
    return stopAll(own, other);
  });
  await until('it is connected', () => link.connected);
  const stream = own.node
    .connections(other.node.peerId)
    .flatMap(({ streams }) => streams)
    .find(({ protocol, direction }) => protocol === PEER_PROTOCOL && direction === 'outbound');
  if (stream === undefined) throw new Error('the link has no stream');
  for (const ms of pongsMs) {
    const askedMs = performance.now() - ms;
    const clock = t.capture(performance, 'now', () => askedMs);
    link.doubt(askedMs);
    clock.restore();
    await once(stream, 'message');
  }
  link.doubt(0);
  link.check(SLOW_MS, 0, false);
  return link.connected;
}

t.test('one slow pong does not lengthen the wait for a doubted connection', async (t) => {
  t.notOk(await isPatientAfter(t, [SLOW_MS]));
  t.notOk(await isPatientAfter(t, [0, 0, SLOW_MS]));
});

t.test('two slow pongs do, and one early pong does not shorten it again', async (t) => {
  t.ok(await isPatientAfter(t, [0, 0, SLOW_MS, SLOW_MS]));
  t.ok(await isPatientAfter(t, [SLOW_MS, SLOW_MS, 0]));
});
