import t from 'tap';
import type { FeedMessage } from '../../wire/peer-message.ts';
import { Feeds } from './feeds.ts';

const data = new Uint8Array(1_000);

t.test('after a burst, a relay feeds its agents over many ticks, and those that keep up do not wait', async (t) => {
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
  const follow = (id: number, applied: number) =>
    feeds.follow(id, { type: 'follow', applied, wants: 'next', beat: 0, read: '' });
  const ids = Array.from({ length: 100 }, (_, at) => at + 1);
  for (const id of ids) {
    follow(id, id === 100 ? 990 : 0);
    feeds.hurry(id, log.length);
  }
  const done: number[] = [];
  let mostEntries = 0;
  for (let tick = 0; tick < 60; tick++) {
    feeds.tick(tick * 50);
    let count = 0;
    for (const [id, { after, entries }] of sent) {
      count += entries.length;
      if (after + entries.length === log.length) done.push(id);
      follow(id, after + entries.length);
      feeds.flush();
    }
    sent.length = 0;
    if (tick === 0) t.same(done, [100]);
    mostEntries = Math.max(mostEntries, count);
  }
  t.ok(mostEntries < 3_400, `${mostEntries} entries fit into one tick and the reserve of the last`);
  t.same(
    done.toSorted((a, b) => a - b),
    ids,
  );
});

t.test('hundreds of agents get new entries only when they ask', async (t) => {
  const fed = (agents: number): number[] => {
    const sent: number[] = [];
    const feeds = new Feeds({
      transport: { send: (to: number) => sent.push(to) },
      consensus: { node: { term: 1 }, applied: { index: 1 }, appliedAfter: () => [{ type: 'normal', data }] },
    } as never);
    for (let id = 1; id <= agents; id++)
      feeds.follow(id, { type: 'follow', applied: 0, wants: 'next', beat: 0, read: '' });
    feeds.hurry(99, 1);
    feeds.tick(0);
    return sent;
  };
  t.equal(fed(200).length, 13);
  t.same(fed(201), [99]);
});
