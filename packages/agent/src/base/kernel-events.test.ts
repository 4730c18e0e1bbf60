import { spawn } from 'node:child_process';
import { appendFile, lchown, mkdir, rename, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { exec } from './exec.ts';
import { KernelEvents } from './kernel-events.ts';
import { scratch } from './test-scratch.ts';

/** The script keeps no process alive, so the test does. */
async function setUp(t: Test, netSeconds = 3_600) {
  const events = new KernelEvents(netSeconds);
  const alive = setInterval(() => undefined, 60_000);
  t.teardown(() => {
    clearInterval(alive);
    events.close();
  });
  const watch = async (...paths: string[]) => {
    const { promise: fired, resolve } = Promise.withResolvers<void>();
    const one = { fired, hasFired: false };
    const { begun, end } = events.changed(paths, () => {
      one.hasFired = true;
      resolve();
    });
    await begun;
    return Object.assign(one, { end });
  };
  return { events, watch, directory: await scratch(t) };
}

t.test('a directory tells of its entries, and a file of writes', async (t) => {
  const { watch, directory } = await setUp(t);
  const odd = join(directory, 'a b%20\nü');
  await mkdir(odd);
  const log = join(odd, 'log');
  for (const change of [
    () => writeFile(log, ''),
    () => symlink('nowhere', join(odd, 'link')),
    () => rename(join(odd, 'link'), join(odd, 'other')),
    () => utimes(odd, 1, 1),
  ]) {
    const one = await watch(odd);
    const twin = await watch(odd);
    await change();
    await t.resolves(Promise.all([one.fired, twin.fired]));
  }
  const ofLog = await watch(log);
  await appendFile(log, 'text');
  await t.resolves(ofLog.fired);
});

t.test('writes to an open image are no event of its directory, and an ended watch has none', async (t) => {
  const { watch, directory } = await setUp(t);
  const guest = spawn('sh', ['-c', 'exec >image; echo >&2; exec cat'], { cwd: directory });
  t.teardown(() => guest.kill());
  await guest.stderr[Symbol.asyncIterator]().next();
  const image = join(directory, 'image');
  const ofDirectory = await watch(directory);
  const ended = await watch(image);
  const ofImage = await watch(image);
  ended.end();
  guest.stdin.write('data');
  await ofImage.fired;
  // The script answers in order.
  await watch('/');
  t.same([ofDirectory.hasFired, ended.hasFired], [false, false]);
});

t.test('a link of another user is not followed', async (t) => {
  const { watch, directory } = await setUp(t);
  const target = join(directory, 'target');
  await writeFile(target, '');
  for (const link of ['own', 'planted']) await symlink(target, join(directory, link));
  // Only root can give a link away.
  const isRoot = process.getuid?.() === 0;
  if (isRoot) await lchown(join(directory, 'planted'), 65_534, 65_534);
  const planted = await watch(join(directory, 'planted'));
  const own = await watch(join(directory, 'own'));
  await appendFile(target, 'text');
  await own.fired;
  await watch('/');
  t.equal(planted.hasFired, !isRoot);
});

t.test('the net finds what inotify cannot', async (t) => {
  const { watch, directory } = await setUp(t, 1);
  const missing = await watch(join(directory, 'later'));
  const staysMissing = await watch(join(directory, 'never'));
  await symlink('nowhere', join(directory, 'later'));
  await missing.fired;
  t.notOk(staysMissing.hasFired);
});

t.test('the end of a process is an event, also if it came first', async (t) => {
  const { events } = await setUp(t);
  const ended = (pid = 0) => new Promise<void>((resolve) => events.ended(pid, resolve));
  const child = spawn('sleep', ['1000']);
  const first = ended(child.pid);
  child.kill();
  await t.resolves(first);
  await t.resolves(ended(child.pid));
});

for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
  t.test(`after ${signal} of the script, paths count as changed and processes are polled`, async (t) => {
    const { events, watch, directory } = await setUp(t, 1);
    const child = spawn('sleep', ['1000']);
    let hasEnded = false;
    const ended = new Promise<void>((resolve) => events.ended(child.pid ?? 0, resolve)).then(() => (hasEnded = true));
    const { fired } = await watch(join(directory, 'never'));
    process.kill(events.pid ?? Number.NaN, signal);
    await fired;
    await (await watch(directory)).fired;
    t.notOk(hasEnded);
    child.kill();
    await t.resolves(ended);
  });
}

t.test('without descriptors for the script, a watch gives an event, and a program an error', async (t) => {
  const script = `
    import { openSync } from 'node:fs';
    const { KernelEvents } = await import(${JSON.stringify(import.meta.resolve('./kernel-events.ts'))});
    const { exec } = await import(${JSON.stringify(import.meta.resolve('./exec.ts'))});
    console.log((await exec(['true', 'x'.repeat(200_000)], { timeoutMs: 60_000 })).spawnError);
    await Promise.try(() => { for (;;) openSync('/dev/null'); }).catch((error) => console.log(error.code));
    new KernelEvents().changed(['/'], () => console.log('event'));`;
  const limited = ['-c', 'ulimit -n 64; exec "$0" --input-type=module -e "$1"', process.execPath, script];
  t.has(await exec(['sh', ...limited], { timeoutMs: 60_000 }), { code: 0, stdout: 'E2BIG\nEMFILE\nevent\n' });
});
