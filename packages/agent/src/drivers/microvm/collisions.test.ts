import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { Collisions } from './collisions.ts';
import { Layout } from './layout.ts';

/** A host whose VMs have these taps, by name. Its links are set once `mayLink` resolves. */
async function setUp(t: Test, taps: Readonly<Record<string, string>>, mayLink: () => Promise<void>) {
  const directory = await scratch(t);
  const stateDir = join(directory, 'vms');
  const layout = new Layout({ stateDir, gcrootsDir: join(directory, 'roots'), owner: undefined });
  for (const [name, tap] of Object.entries(taps)) {
    await mkdir(layout.directory(name), { recursive: true });
    await mkdir(join(directory, name, 'share/microvm'), { recursive: true });
    await writeFile(join(directory, name, 'share/microvm/tap-interfaces'), `${tap}\n`);
  }
  const setLink = layout.setLink.bind(layout);
  layout.setLink = (...args) => mayLink().then(() => setLink(...args));
  const collisions = new Collisions(() => []);
  const boot = (name: string) => collisions.boot(layout, name, join(directory, name));
  return { layout, boot };
}

t.test('a start does not wait for the link of a VM with which it shares nothing', async (t) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  let waiting = 0;
  const { boot } = await setUp(t, { one: 'a', two: 'b', three: 'c' }, () => {
    if (++waiting === 3) resolve();
    return promise;
  });
  await t.resolves(Promise.all(['one', 'two', 'three'].map(boot)));
});

t.test('of simultaneous starts with one tap only one passes, although its link is slow', async (t) => {
  const names = ['one', 'two', 'three'];
  const { boot, layout } = await setUp(t, { one: 'a', two: 'a', three: 'a' }, () => sleep(50));
  const results = await Promise.allSettled(names.map(boot));
  const reasons = results.flatMap((one) => (one.status === 'rejected' ? one.reason.reason : []));
  t.same(reasons, ['Collision', 'Collision']);
  const links = await Promise.all(names.map((name) => layout.readLink(name, 'booted')));
  t.equal(links.filter(Boolean).length, 1);
});

t.test('a start sees a microVM that has come since the last one', async (t) => {
  const { boot, layout } = await setUp(t, { one: 'a', two: 'b' }, async () => undefined);
  await boot('one');
  await mkdir(layout.directory('foreign'));
  await layout.setLink('foreign', 'booted', join(layout.stateDir, '../two'));
  t.match(await boot('two').catch((error: unknown) => error), { reason: 'Collision' });
});

t.test('a start whose link has failed keeps its tap from nobody', async (t) => {
  let links = 0;
  const { boot } = await setUp(t, { one: 'a', two: 'a' }, async () => {
    if (++links === 1) throw new Error('no room');
  });
  const results = await Promise.allSettled(['one', 'two'].map(boot));
  t.same(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
});
