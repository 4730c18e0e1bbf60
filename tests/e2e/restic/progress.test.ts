/** Checks in slices, and what restic says about its progress. */
import { chmod } from 'node:fs/promises';
import { basename } from 'node:path';
import { copySnapshots } from '@n3x/agent/backups/copy';
import { checkSlice } from '@n3x/agent/backups/repository';
import { Restic } from '@n3x/agent/backups/restic';
import { flipByte, packsOf } from '../backup-tools.ts';
import { startServer } from './servers.ts';
import { MIB, openVault, withEachRestic } from './vault.ts';

withEachRestic('a slice reads only its own packs, and says how far the check is', async (t) => {
  const { restic, save, path } = await openVault(t, await startServer(t, 'directory'));
  await save(MIB);
  const shares: number[] = [];
  t.same(await checkSlice(restic, undefined, (share) => shares.push(share)), { done: 1, total: 1 });
  t.same([shares[0], shares.at(-1)], [0, 1]);
  const [pack = ''] = await packsOf(path);
  await chmod(pack, 0o600);
  await flipByte(pack);
  // Of 256 slices, each has the packs with one first byte.
  const done = Number.parseInt(basename(pack).slice(0, 2), 16);
  const after = (count: number) => checkSlice(restic, { done: count, total: 256 }, () => undefined);
  await t.rejects(after(done), { code: 'N3X_CORRUPT' });
  t.same(await after((done + 1) % 256), { done: ((done + 1) % 256) + 1, total: 256 });
});

withEachRestic('a copy counts its snapshots', async (t) => {
  const server = await startServer(t, 'directory');
  const { restic, save } = await openVault(t, server);
  const { target } = await openVault(t, server);
  const counts: number[] = [];
  const to = new Restic({ ...target, name: 'offsite' }, restic.host, new AbortController().signal);
  await copySnapshots(restic, to, [await save(), await save()], (count) => counts.push(count));
  t.same([counts[0], counts.at(-1)], [0, 2]);
  t.same(counts, counts.toSorted());
});
