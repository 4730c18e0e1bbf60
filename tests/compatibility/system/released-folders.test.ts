/** The folders that release 0.6.0 has stored open with the same files: as a volume, a snapshot, a backup and an export. Needs root. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { listStored } from '@n3x/agent/backups/catalog';
import { receiveFile, restore, verify } from '@n3x/agent/backups/read';
import { Restic } from '@n3x/agent/backups/restic';
import { resticHost } from '@n3x/agent/backups/restic-host';
import { describeTree, vmWithFolder } from '@n3x/agent/backups/test-folders';
import { DataHost } from '@n3x/agent/drivers/storage/declared/test-host';
import { IMAGE, SHARE } from '@n3x/agent/drivers/storage/declared/test-wiki';
import t, { type Test } from 'tap';

t.setTimeout(600_000);

const FIXTURE = join(import.meta.dirname, '../b231e4ad/folders.tgz');

async function released(t: Test) {
  const host = await DataHost.create(t, { vms: 'ext4' });
  const file = (name: string) => join(host.root, 'vms', name);
  host.sh(`rm -r state/wiki; tar --numeric-owner --xattrs --acls -xzf ${FIXTURE}; sync -f .`, file(''));
  const described = (name: string) => readFileSync(file(`${name}.txt`), 'utf8');
  // The release had its files at another path.
  const moved = `s,${described('root')},${host.root},g`;
  host.sh(`sed -i '${moved}' *.json ${host.pool}/*/*.json; ln -sfn $(readlink var.img | sed '${moved}') var.img`);
  return { host, file, described };
}

await t.test('the volumes start', async (t) => {
  const { host, described } = await released(t);
  await host.start([IMAGE, SHARE]);
  t.equal(host.data(), described('volumes'));
});

await t.test('their snapshot is restored', async (t) => {
  const { host, described } = await released(t);
  const restored = [];
  for (const [at, old] of [IMAGE, SHARE].entries()) {
    const volume = { ...old, uid: `v9-${at}` };
    await host.host.volume({ type: 'restore', volume, from: { snapshot: 's7', uid: old.uid } });
    restored.push(volume);
  }
  await host.start(restored);
  t.equal(host.data(), described('snapshot'));
});

await t.test('the backup is whole, and is restored', async (t) => {
  const { host, file, described } = await released(t);
  const settings = { repository: file('repository'), keyFile: file('repository.key') };
  const target = { kind: 'backuptarget', createdAtMs: 0, modifiedIndex: 1, name: 'vault', settings } as const;
  const shared = resticHost('n2', join(host.root, 'restic'), { log: () => undefined });
  const restic = new Restic(target, shared, new AbortController().signal);
  const { work, volumes, restored } = await vmWithFolder(host.outside, { restic: () => restic });
  const { stored } = await listStored(restic);
  t.same(
    stored.map(({ isWhole }) => isWhole),
    [true],
  );
  const backup = stored[0]?.id ?? '';
  await verify(work, { type: 'verify', job: 'j', target, backup });
  await restore(work, { type: 'restore', job: 'j', target, backup, volumes });
  t.equal(await describeTree(await restored()), described('backup'));
});

await t.test('the export is imported', async (t) => {
  const { host, file, described } = await released(t);
  const client = async () => new PassThrough().end(readFileSync(file('db.tar')));
  const { work, volumes, restored } = await vmWithFolder(host.outside, { client });
  await receiveFile(work, { type: 'import', job: 'j', volumes });
  t.equal(await describeTree(await restored()), described('backup'));
});
