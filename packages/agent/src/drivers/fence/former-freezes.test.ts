import { lstat, lutimes, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { FROZEN_LINK } from './fence-directory.ts';
import { formerFreezes } from './former-freezes.ts';

t.test('only a link from the past is a freeze', async (t) => {
  const state = t.testdir();
  for (const name of ['db', 'calm', 'file', 'future']) await mkdir(join(state, name));
  await writeFile(join(state, 'stray'), '');
  await writeFile(join(state, 'file', FROZEN_LINK), '7');
  for (const [name, seconds] of Object.entries({ db: 1_000, future: Date.now() / 1000 + 3_600 })) {
    await symlink('7', join(state, name, FROZEN_LINK));
    await lutimes(join(state, name, FROZEN_LINK), seconds, seconds);
  }
  t.same(await formerFreezes(state), [{ name: 'db', fromMs: 1_000_000 }]);
  t.same(await formerFreezes(join(state, 'missing')), []);
});

t.test('a link of another user is no freeze', async (t) => {
  const state = t.testdir({ db: {} });
  const link = join(state, 'db', FROZEN_LINK);
  await symlink('7', link);
  await lutimes(link, 1_000, 1_000);
  const { uid } = await lstat(link);
  // Only root could give the link away, so n3xd becomes the other user.
  t.intercept(process, 'getuid', { value: () => uid + 1 });
  t.same(await formerFreezes(state), []);
});
