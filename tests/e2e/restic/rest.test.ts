/** The backup driver with the real restic, on rclone's REST server. A relay in front of it makes requests fail. */
import { readdir } from 'node:fs/promises';
import { listStored } from '@n3x/agent/backups/catalog';
import { checkRepository, forget } from '@n3x/agent/backups/repository';
import t from 'tap';
import { testTarget } from './every-target.ts';
import { writeLock } from './sealing.ts';
import { type Fate, startRelay, startServer, type Teardown } from './servers.ts';
import { MIB, openVault, withEachRestic } from './vault.ts';

const server = await startServer(t, 'rest');
testTarget(server);

async function behindRelay(t: Teardown) {
  const relay = await startRelay(t, server);
  const meet = (pattern: RegExp, fate: Fate, times = Number.POSITIVE_INFINITY): void => {
    let left = times;
    relay.decide = (what) => (pattern.test(what) && left-- > 0 ? fate : undefined);
  };
  return { ...(await openVault(t, server, { port: relay.port })), meet };
}

withEachRestic('a list says what the server has refused, and a retry that works is no gap', async (t) => {
  const { start, save, meet } = await behindRelay(t);
  const old = await save();
  const newest = await save();
  meet(/^GET snapshots\/\w/, 503, 1);
  t.match(await listStored(start({}, 'n2')()), { stored: { length: 2 }, gap: undefined });
  meet(new RegExp(`^GET snapshots/${newest}`), 403);
  t.match(await listStored(start({}, 'n3')()), { stored: { length: 1, 0: { id: old } }, gap: newest });
  meet(/^GET snapshots\/$/, 403);
  await t.rejects(listStored(start()()), { code: 'N3X_DRIVER', message: /cannot use backup target vault: .*403/ });
});

withEachRestic('a check that may not lock goes on, and one that cannot read finds no damage', async (t) => {
  const { restic, save, meet } = await behindRelay(t);
  await save();
  meet(/^POST /, 403);
  await checkRepository(restic, true);
  meet(/^GET data\/\w/, 403);
  await t.rejects(checkRepository(restic, true), { code: 'N3X_DRIVER', message: /cannot use backup target vault/ });
});

withEachRestic('a snapshot that was not deleted is reported, and keeps its data', async (t) => {
  const { restic, save, meet, files } = await behindRelay(t);
  const id = await save();
  const index = await files('index');
  meet(new RegExp(`^DELETE snapshots/${id}`), 403);
  await t.rejects(forget(restic, [id]), {
    message: `could not delete backup ${id.slice(0, 8)} from backup target vault`,
  });
  t.same(await files('index'), index);
});

withEachRestic('an append-only server gets nothing from a prune', async (t) => {
  const { restic, save, path } = await openVault(t, await startServer(t, 'rest', ['--append-only']));
  const id = await save(17 * MIB, restic, MIB);
  const steps = (await listStored(restic)).stored.flatMap((one) => (one.isWhole ? [] : one.id));
  t.not(steps.length, 0);
  const before = await readdir(path, { recursive: true });
  await forget(restic, steps);
  await t.rejects(forget(restic, [...steps, id]), { message: /could not delete backup \w{8} .*append-only/ });
  t.same(await readdir(path, { recursive: true }), before);
});

withEachRestic('a backup does not pass a lock that it cannot read', async (t) => {
  const { start, save, meet, path, files } = await behindRelay(t);
  await writeLock(path, { hostname: 'other', pid: 1, time: new Date(), exclusive: true });
  meet(/^GET locks\/\w/, 503);
  await t.rejects(save(1000, start({ lockWaitMs: 0 })()), {
    message: /is locked by a lock that this host cannot read/,
  });
  t.same(await files('snapshots'), []);
});

withEachRestic('a transfer that stalls is ended', async (t) => {
  const { start, save, meet } = await behindRelay(t);
  meet(/^POST data/, 'silent');
  await t.rejects(save(MIB, start({ stallMs: 2000 })()), {
    message: /does not answer \(no data was transferred for 2 s\)/,
  });
});

t.test('a slow transfer goes on, and a lost connection is no damage', async (t) => {
  const { start, save, meet } = await behindRelay(t);
  const restic = start({ stallMs: 5000 })();
  await save(6 * MIB);
  // It takes at least 10 s.
  meet(/^GET data\/\w/, 'slow');
  await checkRepository(restic, true);
  meet(/^GET data\/\w/, 'cut');
  await t.rejects(checkRepository(restic, true), { code: 'N3X_DRIVER', message: /does not answer/ });
});
