import t from 'tap';
import { clusterOf } from '../machine/host/test-divergence.ts';
import type { SampleCluster } from '../machine/sample.ts';
import { compareStates } from './state-comparison.ts';

/** `hashes` has a letter for each host, or `-` for no answer. Returns `.` for each good host, `x` if outvoted, `?` if in dispute. */
function compare(cluster: SampleCluster, hashes: string): string {
  const answers = new Map([...hashes].flatMap((hash, at) => (hash === '-' ? [] : [[at + 1, hash] as const])));
  const news = compareStates(cluster.state, 1, answers);
  if (news !== undefined) cluster.apply(news);
  if (compareStates(cluster.state, 1, answers) !== undefined) return 'it repeats its news';
  const witnesses = [...cluster.state.hosts()].map(({ divergence }) => divergence?.witnessIds.length);
  return witnesses.map((count) => (count === undefined ? '.' : count > 0 ? 'x' : '?')).join('');
}

t.test('a majority of the servers decides', async (t) => {
  for (const [servers, hashes, expected] of [
    [3, 'aaa', '...'],
    [3, 'baa', 'x..'],
    [3, 'aa-', '...'],
    [3, 'ab-', '??.'],
    [3, 'abc', '???'],
    [2, 'ab', '??'],
    [5, 'aab--', '???..'],
    [5, 'bbaaa', 'xx...'],
    [3, 'aabbbbb', '..xxxxx'],
    [3, 'a--bbbb', '.......'],
    [2, 'abbb', '??..'],
    [1, 'ab', '??'],
    [1, 'aab', '..x'],
    [1, 'abb', '???'],
  ] as const) {
    t.equal(compare(clusterOf(servers, hashes.length - servers), hashes), expected, `${servers} servers: ${hashes}`);
  }
});

t.test('silence clears nobody, and an outvoted host casts no doubt on others', async (t) => {
  const cluster = clusterOf(3);
  const found = ['a-b', 'a--', 'aab', 'aa-', 'a-b', 'aaa'].map((hashes) => compare(cluster, hashes));
  t.same(found, ['?.?', '?.?', '..x', '..x', '..x', '...']);
});
