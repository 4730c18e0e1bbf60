import t from 'tap';
import { diagnose } from './restic-words.ts';

t.test('indexes that disagree about a pack are damage', async (t) => {
  // Source: ErrIncompletePackEntry in restic 0.19.
  const stderr = 'pack 0a1b has different data in indexes: {2c3d 4e5f}\nFatal: repository contains errors\n';
  const result = { code: 1, signal: null, stdout: '', stderr, timedOut: false };
  t.equal(diagnose(result, { secrets: [], cache: '/cache' }).problem, 'damaged');
});

t.test('a repository that goes away during a run is missing', async (t) => {
  const stderr = 'Load(<config/0000000000>, 0, 0): open /srv/r/config: no such file or directory\n';
  const result = { code: 1, signal: null, stdout: '', stderr, timedOut: false };
  t.equal(diagnose(result, { secrets: [], cache: '/cache' }).problem, 'missing');
});
