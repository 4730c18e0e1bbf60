/** What must hold on every kind of target, with every restic. */
import { chmod, readdir, rm, statfs, truncate, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { listStored } from '@n3x/agent/backups/catalog';
import { readBackup } from '@n3x/agent/backups/download';
import { checkRepository, forget } from '@n3x/agent/backups/repository';
import { keepReserve } from '@n3x/agent/backups/reserve';
import { Restic } from '@n3x/agent/backups/restic';
import { isFull } from '@n3x/agent/base/files';
import { scratch } from '@n3x/agent/base/test-scratch';
import { tlsFiles } from '@n3x/agent/http/test-tls';
import { testPort } from '@n3x/agent/transport/test-port';
import { MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import root from 'tap';
import { flipByte, packsOf } from '../backup-tools.ts';
import { writeLock } from './sealing.ts';
import { SECRET, type Server, startServer } from './servers.ts';
import { MIB, mount, openVault, replaceRestic, skipMinutes, withEachRestic } from './vault.ts';

/** Takes all room that is left on a disk. */
async function fillUp(path: string): Promise<void> {
  const { bavail, bsize } = await statfs(path);
  await writeFile(join(path, 'other'), Buffer.alloc(bavail * bsize + MIB)).catch((error: unknown) => {
    if (!isFull(error)) throw error;
  });
}

/** Tests for all kinds. */
export function testTarget(server: Server): void {
  withEachRestic('a repository is created once', async (t) => {
    const { restic } = await openVault(t, server, { isNew: true });
    t.same([await restic.openOrCreate(), await restic.openOrCreate()], [true, false]);
  });

  withEachRestic('backups are stored, read, checked and deleted', async (t) => {
    const { restic, save, path, files } = await openVault(t, server);
    const old = await save(2 * MIB);
    const kept = await save();
    await forget(restic, [old]);
    t.match(await listStored(restic), { stored: { length: 1, 0: { id: kept } }, gap: undefined });
    t.match(await restic.file(kept, MANIFEST_FILE), /"name": ?"db"/);
    t.equal((await packsOf(path)).length, 2, 'only the data and the tree of one backup are left');
    await checkRepository(restic, true);
    t.same(await files('locks'), []);
  });

  withEachRestic('a lock goes once this host has watched it, and takes no other with it', async (t) => {
    const { start, path, files } = await openVault(t, server);
    const host = start({ lockWaitMs: 0 });
    const lock = { hostname: hostname(), pid: 4_000_000, exclusive: false };
    const dead = await writeLock(path, { ...lock, time: new Date('2100-01-01') });
    for (const minutes of [25, 5]) {
      await t.rejects(forget(host(), []), { message: /is locked by/ });
      t.same(await files('locks'), [dead]);
      skipMinutes(minutes);
    }
    // `restic unlock` would remove this one, and leave the other.
    const live = await writeLock(path, { ...lock, time: new Date('2001-01-01') });
    await t.rejects(forget(host(), []), { message: /is locked by/ });
    t.same(await files('locks'), [live]);
    await (await host().files()).remove([`locks/${dead}`]);
    await forget(start({ staleMs: 1, lockWaitMs: 60_000 })(), []);
    t.same(await files('locks'), []);
  });

  withEachRestic('an unreadable snapshot is a gap, and damage is called damage', async (t) => {
    const { restic, start, save, path } = await openVault(t, server);
    const old = await save();
    const newest = await save(MIB);
    const pack = (await packsOf(path))[0] ?? '';
    const file = join(path, 'snapshots', newest);
    for (const one of [pack, file]) await chmod(one, 0o600);
    await flipByte(pack);
    await t.rejects(checkRepository(restic, true), {
      code: 'N3X_CORRUPT',
      message: /^the repository of vault is damaged: /,
    });
    for (const harm of [() => truncate(pack, 100), () => rm(pack)]) {
      await harm();
      await t.rejects(checkRepository(restic, false), { code: 'N3X_CORRUPT' });
    }
    await truncate(file, 10);
    const other = start({}, 'n2')();
    t.match(await listStored(other), {
      stored: { length: 1, 0: { id: old } },
      gap: `restic cannot read a snapshot in backup target vault: repair or delete the file snapshots/${newest} in`,
    });
    await rm(file);
    t.equal((await listStored(other)).gap, undefined);
  });

  if (server.kind === 'directory') return;
  withEachRestic('a closed port gets one line, without the password', async (t) => {
    const { restic } = await openVault(t, server, { port: await testPort() });
    const message = new RegExp(`^(?!.*${SECRET.slice(2)}).*does not answer \\(connection refused\\).*$`);
    await t.rejects(checkRepository(restic, false), { code: 'N3X_DRIVER', message });
  });

  if (server.kind === 'sftp') return;
  withEachRestic('TLS works with a CA file, and an unknown certificate is no damage', async (t) => {
    const { ca, cert, key } = await tlsFiles(await scratch(t), '127.0.0.1');
    const vault = await openVault(t, await startServer(t, server.kind, ['--cert', cert, '--key', key]));
    const { target, restic, save, path, files } = vault;
    const repository = target.settings.repository.replace('http:', 'https:');
    const client = (more: object) =>
      new Restic(
        { ...target, settings: { ...target.settings, repository, ...more } },
        restic.host,
        new AbortController().signal,
      );
    const trusting = client({ caFile: ca });
    const wary = client({});
    const id = await save(1000, trusting);
    const sink = { piece: () => undefined };
    await readBackup(trusting, id, sink);
    const lock = `locks/${await writeLock(path, { hostname: 'other', pid: 1, time: new Date(), exclusive: false })}`;
    await t.rejects((await wary.files()).remove([lock]), { message: /is not trusted/ });
    await (await trusting.files()).remove([lock]);
    t.same(await files('locks'), []);
    await t.rejects(readBackup(wary, id, sink), { code: 'N3X_DRIVER', message: /unknown authority/ });
  });
}

/** Tests for the kinds whose disk n3x can see. They need root. */
export function testDisk(server: Server): void {
  withEachRestic('a backup that does not fit says so, and a prune frees its room', async (t) => {
    const { restic, save, path } = await openVault(t, server, { diskMib: 36 });
    await keepReserve(restic);
    await t.rejects(save(64 * MIB), { message: /^backup target vault is full: / });
    await writeFile(join(path, 'data/other'), '');
    await forget(restic, []);
    t.same(await packsOf(path), [join(path, 'data/other')], 'nothing of restic is left, and all else stays');
  });

  // The real deadlock needs a race: the uploaders end on the full disk while the last packs are flushed.
  root.test('a restic that hangs without a word is ended early only on a full disk', async (t) => {
    await replaceRestic(t, 'exec sleep 3600');
    const full = await openVault(t, server, { diskMib: 8 });
    const roomy = await openVault(t, server, { diskMib: 128 });
    await t.rejects(full.start({ fullMs: 400 })().run(['backup']), { message: /is full/ });
    await t.rejects(roomy.start({ fullMs: 400, stallMs: 3000 })().run(['backup']), {
      message: /no data was transferred for 3 s/,
    });
  });

  withEachRestic('a disk without a free byte is checked, and pruned', async (t) => {
    const { restic, save, path, files } = await openVault(t, server, { diskMib: 24 });
    const old = await save(10 * MIB);
    const kept = await save();
    await keepReserve(restic);
    await fillUp(path);
    await t.rejects(save(), { message: /is full/ });
    await checkRepository(restic, true);
    await forget(restic, [old]);
    t.same(await files('snapshots'), [kept]);
    t.ok((await readdir(path)).includes('n3x-reserve'), 'the reserve is back');
    await save(8 * MIB);
  });

  withEachRestic('a read-only repository is checked', async (t) => {
    const { restic, save, path } = await openVault(t, server, { diskMib: 8 });
    await save(MIB);
    await mount('-o', 'remount,ro', path);
    await checkRepository(restic, true);
  });
}
