import { mkdtemp, open as openFile, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type FenceOutcome, NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import t from 'tap';
import { bootMs } from '../base/boot-clock.ts';
import { childEnvironment, execDetached, signalGroup } from '../base/exec.ts';
import { readProcess } from '../base/process-identity.ts';
import { FenceDirectory } from '../drivers/fence/fence-directory.ts';
import { WatchdogProcess } from '../drivers/fence/watchdog-process.ts';
import { Fencing } from './fencing.ts';

/** Long enough for a few files and a process to be made. */
const SOON_MS = 5_000;
const LATER_MS = 600_000;

const until = async (condition: () => Promise<boolean>) => {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 20));
};

t.test('a new membership uses its own fencing watchdog, and the previous one fires', async (t) => {
  const base = await mkdtemp(join(tmpdir(), 'n3x-fencing-'));
  const open = (name: string) => FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'), name);
  const answers: ((outcome: FenceOutcome) => void)[] = [];
  const said: string[] = [];
  const journal = { log: (_: string, event: string) => void said.push(event), fatal: () => t.fail('not fatal') };
  const fencing = new Fencing(await open('none'), 'direct', journal, (_, outcome) => answers.shift()?.(outcome));
  const arm = (deadlineMs: number) =>
    new Promise<FenceOutcome>((resolve) => {
      answers.push(resolve);
      fencing.port.arm(deadlineMs);
    });
  const start = async () => {
    const { directory } = fencing;
    await using none = await openFile('/dev/null', 'r+');
    const { pid = 0 } = await execDetached(directory.gated(['sleep', '1000']), {
      cwd: '/',
      env: childEnvironment(directory.environment),
      stdio: [none.fd, none.fd, none.fd],
    });
    t.teardown(() => signalGroup(pid, 'SIGKILL'));
    return pid;
  };

  await fencing.switchTo(await open('a'));
  const deadline = bootMs() + SOON_MS;
  t.same(await arm(deadline), { ok: true });
  const first = await start();
  const { directory } = fencing;
  await fencing.switchTo(await open('a'));
  t.equal(fencing.directory, directory, 'a recovered cluster goes on with the same one');

  await fencing.switchTo(await open('b'));
  t.same(await arm(bootMs() + LATER_MS), { ok: true });
  const second = await start();
  await until(async () => (await readProcess(first)) === undefined);
  t.ok(bootMs() >= deadline, 'not before its deadline');
  await until(async () => (await readdir(join(base, 'run'))).length === 1);
  t.ok(await readProcess(second));
  t.notOk(said.includes('fence.formerNotEnded'));

  signalGroup(second, 'SIGKILL');
  await until(async () => (await readProcess(second)) === undefined);
  await fencing.close();
  t.same(await readdir(join(base, 'run')), [], 'nothing is left');
  await rm(base, { recursive: true });
});

t.test('looking for former watchdogs does not disturb the removal of one', async (t) => {
  const base = await mkdtemp(join(tmpdir(), 'n3x-fencing-'));
  t.teardown(() => rm(base, { recursive: true }));
  const open = (name: string) => FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'), name);
  const said: string[] = [];
  const journal = { log: (_: string, event: string) => void said.push(event), fatal: () => t.fail('not fatal') };
  const fencing = new Fencing(await open('current'), 'direct', journal, () => undefined);
  try {
    // A name may come back after its watchdog was removed.
    for (const name of ['a', 'b', 'a']) {
      said.length = 0;
      await open(name);
      // As when n3xd joins a cluster just after its start.
      while (said.length === 0) await Promise.all([fencing.endFormerWatchdogs(), fencing.endFormerWatchdogs()]);
      t.same(said, ['fence.formerEnded']);
      t.same(await readdir(join(base, 'run')), [basename(fencing.directory.path)], `${name} stays removed`);
    }
  } finally {
    await fencing.close();
  }
});

t.test('a freeze is reported even if its VM was removed before n3xd looked', async (t) => {
  const base = await mkdtemp(join(tmpdir(), 'n3x-fencing-'));
  t.teardown(() => rm(base, { recursive: true }));
  const directory = await FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'), 'a');
  await using none = await openFile('/dev/null', 'r+');
  const { pid = 0 } = await execDetached(['sleep', '1000'], {
    cwd: '/',
    env: childEnvironment(),
    stdio: [none.fd, none.fd, none.fd],
  });
  t.teardown(() => signalGroup(pid, 'SIGKILL'));
  const startTicks = (await readProcess(pid))?.startTicks ?? '';
  await directory.setFreezableRun('web', { pid, startTicks, id: '', graceMs: 0 });
  await new WatchdogProcess(directory).arm(bootMs());
  await until(() => directory.has('fired'));
  await directory.unlistProcess('web');

  const said: string[] = [];
  // On a busy machine, that freeze is also late.
  const journal = {
    log: (_: string, event: string) => void (event === 'fence.late' || said.push(event)),
    fatal: () => t.fail('not fatal'),
  };
  const fencing = new Fencing(directory, 'direct', journal, () => undefined);
  for (const [index, afterMs] of [LATER_MS, 0].entries()) {
    fencing.port.arm(bootMs() + afterMs);
    await until(async () => said.length > index);
  }
  await fencing.close();
  t.same(said, ['fence.fired', 'fence.ranOut'], 'and only once');
});

t.test('the VMs of a single host end with its membership, although they have no deadline', async (t) => {
  const base = await mkdtemp(join(tmpdir(), 'n3x-fencing-'));
  t.teardown(() => rm(base, { recursive: true }));
  const open = (name: string) => FenceDirectory.open(join(base, 'run'), join(base, 'vms'), join(base, 'units'), name);
  const armed = Promise.withResolvers<FenceOutcome>();
  const journal = { log: () => undefined, fatal: () => t.fail('not fatal') };
  const fencing = new Fencing(await open('a'), 'direct', journal, (_, outcome) => armed.resolve(outcome));
  fencing.port.arm(NO_DEADLINE_MS);
  t.same(await armed.promise, { ok: true });
  await using none = await openFile('/dev/null', 'r+');
  const { pid = 0 } = await execDetached(fencing.directory.gated(['sleep', '1000']), {
    cwd: '/',
    env: childEnvironment(fencing.directory.environment),
    stdio: [none.fd, none.fd, none.fd],
  });
  t.teardown(() => signalGroup(pid, 'SIGKILL'));
  await until(async () => (await readFile(`/proc/${pid}/comm`, 'utf8')) === 'sleep\n');

  await fencing.switchTo(await open('b'));
  await until(async () => (await readdir(join(base, 'run'))).length === 1);
  t.equal(await readProcess(pid), undefined);
  await fencing.close();
});
