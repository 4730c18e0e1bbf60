import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';

t.test('a part that needs more memory than is available is refused before any part starts', async (t) => {
  const small = 'data:text/javascript,process.availableMemory = () => 11.99 * 2 ** 30';
  const args = ['--import', small, join(import.meta.dirname, 'run.ts'), '--only', 'memory', '--only', 'rollout'];
  // Without a temporary directory no cluster can start, even if the refusal is missing.
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env: { TMPDIR: '/dev/null' } });
  t.match(stderr, /^bench: rollout needs 12 GiB of memory, but 11.9 GiB are available: .*\n$/);
  t.equal(status, 2);
});
