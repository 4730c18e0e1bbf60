import { lchown, lstat, mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { Layout } from '../microvm/layout.ts';
import { eventually } from './test-host.ts';
import { VmWatch } from './vm-watch.ts';

t.test('a new VM is noticed at rest if the state directory is a link that another user owns', async (t) => {
  const directory = await scratch(t);
  const stateDir = join(directory, 'link');
  await mkdir(join(directory, 'vms'));
  await symlink('vms', stateDir);
  if (process.getuid?.() === 0) await lchown(stateDir, 1, 1);
  // A path that has just changed gets a further look anyway.
  await eventually(async () => Date.now() - (await lstat(stateDir)).ctimeMs > 2_000);
  let isDue = false;
  const watch = new VmWatch({
    layout: new Layout({ stateDir, gcrootsDir: join(directory, 'roots'), owner: undefined }),
    pathsOf: () => [],
    look: async (name) => ({ found: name, restMs: 60_000 }),
    freezeNotes: () => join(directory, 'notes'),
    onFreezeNote: () => undefined,
    onDue: () => {
      isDue = true;
    },
  });
  t.teardown(() => watch.close());
  await eventually(async () => (await watch.pass()).length === 0 && watch.nextMs > 60_000);
  isDue = false;
  await mkdir(join(stateDir, 'new'));
  await eventually(async () => isDue);
  t.same(await watch.pass(), ['new']);
});
