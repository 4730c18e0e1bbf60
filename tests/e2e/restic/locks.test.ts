/** Which locks the backup driver removes, with the real restic. */
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type { OwnRun } from '@n3x/agent/backups/own-runs';
import { forget } from '@n3x/agent/backups/repository';
import t, { type Test } from 'tap';
import { until } from '../cluster.ts';
import { writeLock } from './sealing.ts';
import { startRelay, startServer } from './servers.ts';
import { openVault, skipMinutes, withEachRestic } from './vault.ts';

const server = await startServer(t, 'rest');
const IMPATIENT = { lockWaitMs: 0 };

/** A repository in which n1 makes a backup. That backup holds its lock until `finish`. */
async function duringBackup(t: Test) {
  const relay = await startRelay(t, server);
  const vault = await openVault(t, server, { port: relay.port });
  const arrived = Promise.withResolvers<void>();
  const released = Promise.withResolvers<undefined>();
  relay.decide = (what) => {
    if (!what.startsWith('POST snapshots')) return undefined;
    arrived.resolve();
    return released.promise;
  };
  const saving = vault.save();
  await Promise.race([arrived.promise, saving]);
  const records = join(vault.home, 'n1/runs.json');
  const own = await until('the run is recorded', 60_000, async (): Promise<OwnRun | undefined> => {
    return JSON.parse(await readFile(records, 'utf8').catch(() => '[]'))[0];
  });
  const kill = async (): Promise<void> => {
    process.kill(own.pid, 'SIGKILL');
    await t.rejects(saving, { message: /restic ended with SIGKILL/ });
    relay.decide = () => undefined;
  };
  const finish = (): Promise<string> => {
    released.resolve(undefined);
    return saving;
  };
  return { ...vault, records, own, kill, finish };
}

withEachRestic('a live lock stays, whoever asks, and a prune waits for it', async (t) => {
  const { start, files, finish, own } = await duringBackup(t);
  const message = `backup target vault is locked by a backup or restore (process ${own.pid} on ${hostname()}), still after 0 s: try again when that has ended`;
  for (const host of ['n1', 'n2']) await t.rejects(forget(start(IMPATIENT, host)(), []), { message }, host);
  const pruning = forget(start({}, 'n2')(), []);
  const id = await finish();
  await pruning;
  t.same(await files('snapshots'), [id]);
});

withEachRestic('a host removes the lock of its own killed restic at once, and no other host does', async (t) => {
  const { start, kill, files, path } = await duringBackup(t);
  await kill();
  await t.rejects(forget(start(IMPATIENT, 'n2')(), []), { message: /is locked by/ });
  const live = await writeLock(path, { hostname: hostname(), pid: 4_000_000, time: new Date(0), exclusive: false });
  await t.rejects(forget(start(IMPATIENT)(), []), { message: /process 4000000/ });
  t.same(await files('locks'), [live]);
});

withEachRestic('after a power failure, the pid of an own lock may be in use', async (t) => {
  const { start, kill, files, records, own, home } = await duringBackup(t);
  await mkdir(join(home, 'rebooted'));
  await copyFile(records, join(home, 'rebooted/runs.json'));
  await kill();
  await forget(start(IMPATIENT, 'rebooted')(), []);
  t.same(await files('locks'), []);

  const vault = await openVault(t, server);
  const earlier = { ...own, repository: vault.target.settings.repository, pid: process.pid, bootId: 'earlier' };
  await mkdir(join(vault.home, 'n1'));
  await writeFile(join(vault.home, 'n1/runs.json'), JSON.stringify([earlier]));
  await writeLock(vault.path, { hostname: hostname(), pid: process.pid, time: new Date(own.fromMs), exclusive: false });
  await forget(vault.start(IMPATIENT)(), []);
  t.same(await vault.files('locks'), []);
});

t.test('a machine with the same name and pid keeps its lock', async (t) => {
  const { start, kill, files, path, own } = await duringBackup(t);
  const twin = { hostname: hostname(), pid: own.pid, exclusive: false };
  const first = await writeLock(path, { ...twin, time: new Date() });
  await kill();
  await t.rejects(forget(start(IMPATIENT)(), []), { message: /is locked by/ });
  t.equal((await files('locks')).length, 2, 'either may be the own one');
  const renewed = await writeLock(path, { ...twin, time: new Date(Date.now() + 300_000) });
  await rm(join(path, 'locks', first));
  await t.rejects(forget(start(IMPATIENT)(), []), { message: /is locked by/ });
  t.same(await files('locks'), [renewed]);
});

withEachRestic(
  'a prune of another cluster that renews its lock keeps a backup out, whatever its clock says',
  async (t) => {
    const relay = await startRelay(t, server);
    const { start, save, path, files } = await openVault(t, server, { port: relay.port });
    const renew = () => writeLock(path, { hostname: hostname(), pid: 4_000_000, time: new Date(0), exclusive: true });
    let id = await renew();
    // It renews its lock at the worst moment: after n3x has judged that lock to be dead.
    relay.decide = async (what) => {
      if (what !== `DELETE locks/${id}`) return undefined;
      const old = id;
      id = await renew();
      await rm(join(path, 'locks', old));
      return undefined;
    };
    const first = id;
    const host = start(IMPATIENT);
    for (const _ of ['sees it', 'removes it']) {
      await t.rejects(save(1000, host()), {
        message: /^backup target vault is locked by a prune or check \(process 4000000/,
      });
      skipMinutes(30);
    }
    t.not(id, first);
    t.same([await files('locks'), await files('snapshots')], [[id], []]);
  },
);
