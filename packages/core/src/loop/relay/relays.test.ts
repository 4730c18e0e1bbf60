import t from 'tap';
import { SeededRandom } from '../../base/random.ts';
import { SampleCluster } from '../../machine/sample.ts';
import { Relays } from './relays.ts';

t.test(
  'an agent answers a candidate while it has no leader, and names the relays to a host that follows it',
  async (t) => {
    const { state } = new SampleCluster();
    const nothing = () => undefined;
    let dialled = [0];
    let beat = 0;
    const send = (_to: number, message: { beat: number }): void => {
      beat = Math.max(beat, message.beat);
    };
    const dial = (ids: number[]): void => {
      dialled = ids;
    };
    const introduced: number[] = [];
    const introduce = (_state: unknown, to: number) => introduced.push(to);
    const parts = {
      hostId: 9,
      random: new SeededRandom(1),
      journal: { log: nothing },
      transport: { send },
      state: () => state,
      runsAlone: nothing,
      renewLease: nothing,
      leaderChanged: nothing,
      consensus: { applied: { index: 1, term: 1 }, node: { term: 1, setRelayed: nothing } },
    };
    const relays = new Relays(
      parts as never,
      { topology: { relayed: new Set([8, 9]), relays: [1] }, dial, introduce } as never,
    );
    const message = { type: 'MsgPreVote', from: 2, to: 9, term: 2, index: 1, logTerm: 1, transfer: false } as const;
    const asked = (nowMs: number): number[] => {
      relays.tick(nowMs, 1);
      relays.receive(2, { type: 'raft', message });
      relays.run(1);
      return dialled;
    };
    t.same([asked(1), asked(1_000), asked(5_000)], [[1], [1], [1, 2]]);
    relays.tick(26_000, 1);
    relays.receive(1, { type: 'confirm', beat, read: '', index: 1, leader: 1 });
    t.same(asked(27_000), [1]);
    relays.receive(8, { type: 'subscribe', applied: 0, wants: 'next', beat: 1, read: '' });
    t.same([asked(27_100), introduced], [[1, 8], [8]]);
  },
);
