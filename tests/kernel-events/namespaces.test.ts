/** What hosts do to watches. A user namespace has its own limits of inotify, and may mount. */
import { join } from 'node:path';
import { exec, toolEnvironment } from '@n3x/agent/base/exec';
import { scratch } from '@n3x/agent/base/test-scratch';
import t, { type Test } from 'tap';

async function seen(t: Test, ...words: string[]): Promise<string> {
  const child = [process.execPath, join(import.meta.dirname, 'child.ts'), await scratch(t), ...words];
  const options = { env: toolEnvironment(), timeoutMs: 60_000 };
  const { stdout, stderr } = await exec(['unshare', '--map-root-user', '--mount', ...child], options);
  return stdout + stderr;
}

for (const limit of ['instances', 'watches']) {
  t.test(`while inotify has no ${limit} left, callers poll, and afterwards they rest`, async (t) => {
    t.equal(await seen(t, 'limit', limit), 'polls\nrests\nnoticed\n');
  });
}

for (const [name, setup, change] of [
  ['a late mount', 'mkdir subject persist', 'mount --bind persist subject'],
  ['the end of a bind mount', 'mkdir subject persist; mount --bind persist subject', 'umount subject'],
  [
    'a switch of a link on the way, like /etc/static',
    'mkdir -p old/system new/system; ln -s old static; ln -s static/system subject',
    'ln -sfn new static',
  ],
] as const) {
  t.test(`${name} is an event`, async (t) => {
    t.equal(await seen(t, 'change', setup, change), 'rests\nnoticed\n');
  });
}
