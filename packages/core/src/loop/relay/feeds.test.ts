import t from 'tap';
import type { FeedMessage } from '../../wire/peer-message.ts';
import { Feeds } from './feeds.ts';

const data = new Uint8Array(1_000);

t.test(
  'after a burst, a relay feeds its agents over many ticks, and one whose grant needs entries does not wait',
  async (t) => {
    const log = Array.from({ length: 1_000 }, (_, at) => ({ type: 'normal', term: 1, index: at + 1, data }));
    const sent: (readonly [number, FeedMessage])[] = [];
    const feeds = new Feeds({
      transport: { send: (to: number, feed: FeedMessage) => sent.push([to, feed]) },
      consensus: {
        node: { term: 1 },
        applied: { index: log.length },
        appliedAfter: (index: number, bytes: number) => log.slice(index, index + bytes / data.length),
      },
    } as never);
    const subscribe = (id: number, applied: number) =>
      feeds.subscribe(id, { type: 'subscribe', applied, wants: 'next', beat: 0, read: '' });
    const ids = Array.from({ length: 100 }, (_, at) => at + 1);
    for (const id of ids) {
      subscribe(id, id === 100 ? 990 : 0);
      feeds.offer(id, log.length);
    }
    feeds.sendNow(100, log.length);
    const done: number[] = [];
    let maxEntries = 0;
    for (let tick = 0; tick < 60; tick++) {
      feeds.tick(tick * 50);
      let count = 0;
      for (const [id, { after, entries }] of sent) {
        count += entries.length;
        if (after + entries.length === log.length) done.push(id);
        subscribe(id, after + entries.length);
        feeds.flush();
      }
      sent.length = 0;
      if (tick === 0) t.same(done, [100]);
      maxEntries = Math.max(maxEntries, count);
    }
    t.ok(maxEntries < 2_400, `${maxEntries} entries fit into one tick`);
    t.same(
      done.toSorted((a, b) => a - b),
      ids,
    );
  },
);

t.test('hundreds of agents get new entries only when they ask', async (t) => {
  const fed = (agents: number): number[] => {
    const sent: number[] = [];
    const feeds = new Feeds({
      transport: { send: (to: number) => sent.push(to) },
      consensus: { node: { term: 1 }, applied: { index: 1 }, appliedAfter: () => [{ type: 'normal', data }] },
    } as never);
    for (let id = 1; id <= agents; id++)
      feeds.subscribe(id, { type: 'subscribe', applied: 0, wants: 'next', beat: 0, read: '' });
    feeds.sendNow(99, 1);
    feeds.tick(0);
    return sent;
  };
  t.equal(fed(200).length, 13);
  t.same(fed(201), [99]);
});

/** A relay with a long log of entries of 1 kB. */
function relay() {
  const sent: (readonly [number, FeedMessage])[] = [];
  const feeds = new Feeds({
    transport: { send: (to: number, feed: FeedMessage) => sent.push([to, feed]) },
    consensus: {
      node: { term: 1 },
      applied: { index: 100_000 },
      appliedAfter: (_index: number, bytes: number) =>
        Array(Math.floor(bytes / data.length)).fill({ type: 'normal', data }),
    },
  } as never);
  const ask = (id: number, applied: number) => {
    feeds.subscribe(id, { type: 'subscribe', applied, wants: 'next', beat: 0, read: '' });
    feeds.sendNow(id, 100_000);
  };
  return { feeds, sent, ask };
}

t.test('a limit that no feed has tried for 5 s falls back to 8 KiB', async (t) => {
  const sizeAfter = (idleMs: number) => {
    const { feeds, sent, ask } = relay();
    let applied = 0;
    for (let tick = 1; tick <= 10; tick++) {
      ask(1, applied);
      feeds.tick(tick * 50);
      applied += sent.at(-1)?.[1].entries.length ?? 0;
    }
    ask(1, applied);
    feeds.tick(500 + idleMs);
    return sent.at(-1)?.[1].entries.length;
  };
  t.same([sizeAfter(5_000), sizeAfter(5_050)], [262, 8]);
});

t.test('feeds grow on a fast link, however distant, and stay small on a thin one', async (t) => {
  const sizes = (delayMs: number, kbPerSecond: number): number[] => {
    const { feeds, sent, ask } = relay();
    let applied = 0;
    let nowMs = 0;
    while (sent.length < 20) {
      ask(1, applied);
      feeds.flush();
      const kb = sent.at(-1)?.[1].entries.length ?? 0;
      applied += kb;
      nowMs += delayMs + (kb * 1_000) / kbPerSecond;
      feeds.tick(nowMs);
    }
    return sent.map(([, { entries }]) => entries.length);
  };
  t.ok(Math.min(...sizes(900, 100_000).slice(7)) > 250);
  t.ok(Math.max(...sizes(100, 32)) <= 33, 'none takes much more than a second');
  t.ok(Math.max(...sizes(100, 5)) <= 8, 'nor two seconds at 40 kbit/s');
});

t.test('a relay sends 20 feeds in a tick, in the order in which agents have asked', async (t) => {
  const { feeds, sent, ask } = relay();
  for (let id = 1; id <= 300; id++) ask(id, 0);
  for (const nowMs of [0, 3_000]) {
    feeds.tick(nowMs);
    feeds.flush();
  }
  t.same(
    sent.map(([id]) => id),
    Array.from({ length: 40 }, (_, at) => at + 1),
  );
});

t.test('a snapshot replaces a long backlog only when a grant has waited for it, and the state is small', async (t) => {
  const secondsUntilSnapshot = (stateKb: number, wait: 'granted' | 'sendNow'): number | undefined => {
    const sent: string[] = [];
    const feeds = new Feeds({
      transport: { send: (_to: number, { type }: FeedMessage) => sent.push(type) },
      journal: { log: () => undefined },
      state: () => ({ records: () => Array(stateKb).fill(['', data]) }),
      consensus: {
        node: { term: 1, firstIndex: 1 },
        applied: { index: 6_000 },
        appliedAfter: () => [{ type: 'normal', data }],
        indexLeaving: (bytes: number) => Math.max(0, 6_000 - bytes / data.length),
      },
    } as never);
    for (let second = 0; second < 30; second++) {
      feeds.subscribe(1, { type: 'subscribe', applied: 3_000 + second, wants: 'next', beat: 0, read: '' });
      feeds[wait](1, 6_000);
      feeds.tick(second * 1_000);
      if (sent.includes('snapshotChunk')) return second;
    }
    return undefined;
  };
  t.equal(secondsUntilSnapshot(100, 'granted'), 11);
  t.equal(secondsUntilSnapshot(1_600, 'granted'), undefined, 'the state has more than half of the bytes');
  t.equal(secondsUntilSnapshot(100, 'sendNow'), undefined, 'a read does not cost the agent its lease');
});
