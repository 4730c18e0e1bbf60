import t from 'tap';
import { SampleCluster } from '../machine/sample.ts';
import { Introductions } from './introductions.ts';

t.test('an introduction with an index that is too high gives way to a later one of the same host only', async (t) => {
  const cluster = new SampleCluster();
  for (const name of ['n2', 'n3']) cluster.join(name);
  cluster.members([1, 2, 3]);
  const { state } = cluster;
  const conf = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  const transport = { send: () => undefined, setPeers: () => undefined };
  const introductions = new Introductions({ hostId: 1, bootstrapPeers: [], directHosts: 16 }, transport, () => conf);
  const tell = (from: number, index: number, leaders: number[]) =>
    introductions.received(state, from, { type: 'members', index, members: [], leaders }, 0);
  tell(2, 1_000_000, [2, 3]);
  tell(3, state.index + 1, [2, 3, 4]);
  t.notOk(introductions.mayLead(state, 4));
  tell(2, state.index + 1, [2, 3, 4]);
  t.ok(introductions.mayLead(state, 4));
  tell(2, 1_000_000, [3]);
  tell(2, state.index + 2, [2, 3]);
  t.ok(introductions.mayLead(state, 2), 'also if the wrong one has left out its sender');
});
