import t from 'tap';
import { conf, MembershipLab } from './test-lab.ts';
import { votersNote } from './voters-note.ts';

const auto = { role: 'auto' } as const;
const agent = { role: 'agent' } as const;

t.test('what is amiss with the voters is said, with a way out', async (t) => {
  const note = (lab: MembershipLab) => votersNote(lab.cluster.state);
  const lose = (lab: MembershipLab, hostId: number) =>
    lab.cluster.apply({ type: 'hostReachable', hostId, reachable: false });
  t.equal(
    note(new MembershipLab([auto], conf([1]))),
    'to survive the loss of a host, the cluster needs 3 hosts that may vote, and it has 1: join 2 more hosts',
  );
  t.equal(
    note(new MembershipLab([auto, auto, agent], conf([1], [2, 3]))),
    'to survive the loss of a host, the cluster needs 3 hosts that may vote, and it has 2 (1 votes now, to keep the number odd): join 1 more host, or let n3 vote with `n3xctl host set n3 --role auto`',
  );
  const lab = new MembershipLab([auto, auto, auto, auto], conf([1, 2, 3], [4]));
  t.equal(note(lab), undefined);
  lose(lab, 3);
  t.equal(note(lab), 'n3 is unreachable: n4 can take over after 60 s');
  lose(lab, 4);
  t.equal(note(lab), 'n3 is unreachable, and no other host may vote: bring it back, or join another');
  t.match(
    note(new MembershipLab([auto, auto, auto], conf([1], [2, 3]))),
    /^only 1 of 3 hosts votes so far: the others/,
  );
});

t.test('two hosts whose states differ are not told to join a third', async (t) => {
  const { state } = new MembershipLab([auto, auto], conf([1], [2])).cluster;
  for (const host of [...state.hosts()]) state.put({ ...host, divergence: { index: 1, sinceMs: 0, witnessIds: [] } });
  t.match(votersNote(state), /join no host until they agree/);
});
