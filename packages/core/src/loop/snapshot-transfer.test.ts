import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import t from 'tap';
import { SeededRandom } from '../base/random.ts';
import { SampleCluster } from '../machine/sample.ts';
import type { SnapshotAck, SnapshotChunk } from '../wire/peer-message.ts';
import { chunkChecksum } from './snapshot-checksum.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { CHUNK_BYTES, cutPieces, GIVE_UP_MS, RESEND_MS, SnapshotSender } from './snapshot-sender.ts';

const META = {
  index: 40,
  term: 3,
  confState: { voters: [1], votersOutgoing: [], learners: [2], learnersNext: [], autoLeave: false },
};

function records(count: number, bytes: number): (readonly [string, Uint8Array])[] {
  return Array.from({ length: count }, (_, i) => [`vm/v${i}`, new Uint8Array(bytes).fill(i & 0xff)] as const);
}

/** A sender whose pieces are collected. */
function sender(): { sender: SnapshotSender; sent: SnapshotChunk[]; ended: boolean[] } {
  const sent: SnapshotChunk[] = [];
  const ended: boolean[] = [];
  const made = new SnapshotSender({
    send: (_to, chunk) => void sent.push(chunk),
    finished: (_to, ok) => void ended.push(ok),
  });
  return { sender: made, sent, ended };
}

t.test('the checksum is CRC-32', async (t) => {
  t.equal(chunkChecksum([]), 0);
  t.not(chunkChecksum([['a', Uint8Array.of(1)]]), chunkChecksum([['a', Uint8Array.of(2)]]));
  t.not(chunkChecksum([['a', Uint8Array.of(1)]]), chunkChecksum([['b', Uint8Array.of(1)]]));
});

t.test('pieces are bounded, and there is always one', async (t) => {
  t.equal([...cutPieces([])].length, 1);
  const pieces = [...cutPieces(records(100, 10_000))];
  t.ok(pieces.length >= 4);
  t.equal(pieces[0]?.length, 2, 'the first is small');
  for (const piece of pieces.slice(1, -1)) {
    const bytes = piece.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    t.ok(bytes >= CHUNK_BYTES && bytes < CHUNK_BYTES + 10_100);
  }
});

/** Takes a random message off a link, which loses one in four. */
function takeOrLose<T>(link: T[], random: SeededRandom): T | undefined {
  if (link.length === 0) return undefined;
  const [message] = link.splice(random.below(link.length), 1);
  return random.below(4) === 0 ? undefined : message;
}

/** Up to two copies of a random chunk. One copy in eight is damaged. */
function arrivingChunks(link: SnapshotChunk[], random: SeededRandom): SnapshotChunk[] {
  const chunk = takeOrLose(link, random);
  if (chunk === undefined) return [];
  const damaged = { ...chunk, checksum: chunk.checksum ^ 1 };
  return Array.from({ length: 1 + random.below(2) }, () => (random.below(8) === 0 ? damaged : chunk));
}

t.test('a snapshot arrives whole over a link that loses, doubles and reorders', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 1_000_000 }), fc.integer({ min: 0, max: 60 }), (seed, count) => {
      const random = new SeededRandom(seed);
      const all = records(count, 20_000);
      const toReceiver: SnapshotChunk[] = [];
      const toSender: SnapshotAck[] = [];
      let finished: boolean | null = null;
      const from = new SnapshotSender({
        send: (_to, chunk) => void toReceiver.push(chunk),
        finished: (_to, ok) => {
          finished = ok;
        },
      });
      const to = new SnapshotReceiver();
      let nowMs = 0;
      let complete: readonly (readonly [string, Uint8Array])[] | null = null;
      from.start(2, 3, META, all, nowMs);
      for (let step = 0; step < 3_000 && finished === null; step++) {
        nowMs += 100;
        from.tick(nowMs);
        for (const chunk of arrivingChunks(toReceiver, random)) {
          const result = to.receive(1, chunk);
          if (result.ack !== null) toSender.push(result.ack);
          if (result.complete !== null) complete = result.complete.records;
        }
        const ack = takeOrLose(toSender, random);
        if (ack !== undefined) from.acknowledged(2, ack.index, ack.next, nowMs);
      }
      return finished === true && isDeepStrictEqual(complete, all);
    }),
    { numRuns: 60 },
  );
  t.pass();
});

t.test('a piece that is not answered is sent again, and a follower that is silent given up', async (t) => {
  const { sender: from, sent, ended } = sender();
  from.start(2, 3, META, records(1, 10), 0);
  t.equal(sent.length, 1);
  from.tick(RESEND_MS - 1);
  t.equal(sent.length, 1);
  from.tick(RESEND_MS);
  t.equal(sent.length, 2);
  from.tick(GIVE_UP_MS);
  t.same(ended, [false]);
  from.acknowledged(2, META.index, 1, GIVE_UP_MS);
  t.same(ended, [false], 'an answer that comes too late changes nothing');
});

t.test('a newer snapshot replaces the one under way; an older one is ignored', async (t) => {
  const receiver = new SnapshotReceiver();
  const piece = (index: number, offset: number, last: boolean): SnapshotChunk => ({
    type: 'snapshotChunk',
    term: 3,
    snapshot: { ...META, index },
    offset,
    last,
    records: [],
    checksum: chunkChecksum([]),
  });
  t.match(receiver.receive(1, piece(40, 0, false)), { ack: { next: 1 }, complete: null });
  t.match(receiver.receive(1, piece(50, 0, false)), { ack: { index: 50, next: 1 } });
  t.same(receiver.receive(1, piece(40, 1, true)), { ack: null, complete: null });
  t.match(receiver.receive(1, piece(50, 1, true)), { complete: { snapshot: { index: 50 } } });
  t.match(receiver.receive(1, piece(50, 1, true)), { ack: { next: 2 }, complete: null }, 'the last piece again');
});

t.test('a large state is encoded piece by piece, as it was at the start', async (t) => {
  const cluster = new SampleCluster();
  for (let number = 0; number < 2_000; number++) cluster.create(`v${number}`);
  const before = [...cluster.state.records()];
  const { sender: from, sent, ended } = sender();
  let encoded = 0;
  function* counted() {
    for (const record of cluster.state.records()) {
      encoded++;
      yield record;
    }
  }
  from.start(2, 3, META, counted(), 0);
  t.ok(encoded < before.length);
  t.ok(cluster.assign('v999').ok && cluster.create('zz').ok);
  while (ended.length === 0) from.acknowledged(2, META.index, sent.length, 0);
  t.ok(
    isDeepStrictEqual(
      sent.flatMap((chunk) => chunk.records),
      before,
    ),
  );
  t.equal(
    sent.findIndex(({ last }) => last),
    sent.length - 1,
  );
});

t.test('a link that needs four seconds for a piece carries each one once', async (t) => {
  const { sender: from, sent, ended } = sender();
  const to = new SnapshotReceiver();
  from.start(2, 3, META, records(100, 10_000), 0);
  let carried = 0;
  for (let nowMs = 1_000; ended.length === 0; nowMs += 1_000) {
    from.tick(nowMs);
    for (const chunk of nowMs % 4_000 === 0 ? sent.splice(0) : []) {
      carried += chunk.records.length;
      from.acknowledged(2, META.index, to.receive(1, chunk).ack?.next ?? 0, nowMs);
    }
  }
  t.same([ended, carried], [[true], 100]);
});

t.test('a late answer about one piece does not count as the loss of the next', async (t) => {
  const { sender: from, sent } = sender();
  const answer = (nowMs: number): number => {
    from.tick(nowMs);
    from.acknowledged(2, META.index, 1, nowMs);
    return sent.filter((chunk) => chunk.offset === 1 && chunk.records.length > 0).length;
  };
  from.start(2, 3, META, records(100, 10_000), 0);
  t.same([1_000, 2_000, 3_000].map(answer), [1, 1, 2]);
});

/** How often each piece is sent over a link of 256 kbit/s. */
function copiesOver({ roundTripMs = 100, backlogMs = 0, lostPiece = -1 }): number[] {
  const { sender: from, sent, ended } = sender();
  const to = new SnapshotReceiver();
  const answers: { atMs: number; next: number }[] = [];
  const copies: number[] = [];
  let freeMs = backlogMs;
  from.start(2, 3, META, records(2_500, 405), 0);
  for (let nowMs = 0; ended.length === 0; nowMs += 10) {
    from.tick(nowMs);
    for (const chunk of sent.splice(0)) {
      const isLost = chunk.offset === lostPiece && copies[lostPiece] === undefined;
      copies[chunk.offset] = (copies[chunk.offset] ?? 0) + Math.sign(chunk.records.length);
      if (isLost) continue;
      freeMs = Math.max(freeMs, nowMs) + (80 + chunk.records.length * 420) / 32;
      answers.push({ atMs: freeMs + roundTripMs, next: to.receive(1, chunk).ack?.next ?? 0 });
    }
    while (answers[0] !== undefined && answers[0].atMs <= nowMs)
      from.acknowledged(2, META.index, answers.shift()?.next ?? 0, nowMs);
  }
  return copies;
}

t.test('one late or lost piece does not double the rest', async (t) => {
  for (const link of [{ roundTripMs: 600 }, { backlogMs: 2_000 }, { backlogMs: 4_000 }])
    t.same(copiesOver(link), [1, 1, 1, 1, 1], JSON.stringify(link));
  t.same(copiesOver({ roundTripMs: 1_300, lostPiece: 2 }), [1, 1, 2, 1, 1]);
});
