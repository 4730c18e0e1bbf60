/** What this build sends only on thin links, sent to the released n3xd. The test takes the place of its leader. */
import { join } from 'node:path';
import { identityKey, readIdentity } from '@n3x/agent/store/identity';
import { PEER_PROTOCOL } from '@n3x/agent/transport/peer-link';
import { loopbackMember, stopAll, until } from '@n3x/agent/transport/test-loopback';
import { CHUNK_BYTES, RESEND_MS, SnapshotSender } from '@n3x/core/loop/snapshot-sender';
import { encodeFrames } from '@n3x/core/wire/frame';
import { PONG } from '@n3x/core/wire/hello';
import type { SnapshotChunk } from '@n3x/core/wire/peer-message';
import t, { type Test } from 'tap';
import { Cluster, type Host } from '../../e2e/cluster.ts';
import { type Release, ReleasedBuild } from '../../e2e/released.ts';

t.setTimeout(5 * 60_000);

const SNAPSHOT = {
  index: 1_000,
  term: 9,
  confState: { voters: [1], learners: [2], votersOutgoing: [], learnersNext: [], autoLeave: false },
};
/** Each fills one piece. */
const RECORDS = ['a', 'b'].map((key) => [key, new Uint8Array(CHUNK_BYTES)] as const);

async function identityOf({ dataDirectory }: Host) {
  const path = join(dataDirectory, 'identity.json');
  const stored = await readIdentity(path);
  if (stored?.cluster === undefined) throw new Error(`${path} names no cluster`);
  return { peerId: stored.peerId, privateKey: identityKey(stored, path), clusterId: stored.cluster.clusterId };
}

/** This build's transport as host 1, and the stream that the released host 2 has opened to it. */
async function leaderOf(t: Test, release: Release) {
  const cluster = await Cluster.create(2);
  t.teardown(() => cluster.destroy());
  const { n3xd } = await ReleasedBuild.unpack(release, cluster.directory);
  const first = cluster.host(0);
  const second = cluster.host(1);
  for (const host of cluster.hosts) host.program = n3xd;
  await Promise.all([first.start(), second.start()]);
  await first.json(['cluster', 'init']);
  await second.json(['cluster', 'join', await first.token()]);
  await first.kill('SIGKILL');
  const identity = await identityOf(first);
  const { peerId, clusterId } = await identityOf(second);
  const leader = await loopbackMember(1, {
    clusterId,
    node: { identity, listen: [`/ip4/127.0.0.1/tcp/${first.port}`] },
  });
  t.teardown(() => stopAll(leader));
  // Only the other host dials, so one connection keeps pongs and pieces in order.
  leader.transport.setPeers([{ id: 2, peerId, addresses: [] }]);
  const heartbeat = { type: 'MsgHeartbeat', from: 1, to: 2, term: SNAPSHOT.term, commit: 0, context: '' } as const;
  await until('messages pass both ways', () => {
    leader.transport.send(2, { type: 'raft', message: heartbeat });
    return leader.received.some(({ message }) => message.type === 'raft' && message.message.term === SNAPSHOT.term);
  });
  const stream = leader.node
    .connections(peerId)
    .flatMap(({ streams }) => streams)
    .findLast(({ protocol, direction }) => protocol === PEER_PROTOCOL && direction === 'inbound');
  if (stream === undefined) throw new Error('the released host has no stream');
  return { leader, stream };
}

for (const release of ['66b8f75', 'b6bebde5'] as const) {
  await t.test(`${release} answers questions about a snapshot, and takes pongs without pings`, async (t) => {
    const { leader, stream } = await leaderOf(t, release);
    const sent: SnapshotChunk[] = [];
    const sender = new SnapshotSender({ send: (_, chunk) => sent.push(chunk), finished: () => undefined });
    const acks = () => leader.received.flatMap(({ message }) => (message.type === 'snapshotAck' ? message : []));
    /** Delivers only the newest message of the sender, so the one before it is lost. */
    const deliver = async (nowMs: number) => {
      sender.tick(nowMs);
      const chunk = sent.at(-1);
      const count = acks().length;
      stream.send(encodeFrames([PONG, PONG]));
      if (chunk !== undefined) leader.transport.send(2, chunk);
      await until('it has answered', () => acks().length > count || stream.status !== 'open');
      const ack = acks()[count];
      if (ack !== undefined) sender.acknowledged(2, ack.index, ack.next, nowMs);
      return { records: chunk?.records.length, next: ack?.next };
    };
    sender.start(2, SNAPSHOT.term, SNAPSHOT, RECORDS, 0);
    t.same(await deliver(RESEND_MS), { records: 0, next: 0 }, 'a question does not count as the first piece');
    t.same(await deliver(RESEND_MS), { records: 1, next: 1 }, 'the piece itself does');
    t.same(await deliver(2 * RESEND_MS), { records: 0, next: 1 }, 'a question does not count as the last piece');
    t.match(sent.at(-1), { last: true, records: { length: 1 } }, 'which is sent again');
    t.equal(stream.status, 'open', 'the pongs have not ended its stream');
  });
}
