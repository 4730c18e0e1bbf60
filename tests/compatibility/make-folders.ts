/**
 * Writes `folders.tgz` into the folder of a released commit. It has what that build stores of volumes that are folders: a
 * pool with a snapshot, the VM's directory, a backup and an export, and descriptions of their files:
 *
 *     unshare --uts sh -c 'hostname n1 && node tests/compatibility/make-folders.ts b231e4ad'
 *
 * This needs root, and the commit in the history.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commitArgument, sourcesOf } from './sources.ts';

const commit = commitArgument();
const script = join(sourcesOf(commit), 'packages/agent/src/record.mjs');
const target = join(import.meta.dirname, commit, 'folders.tgz');

const SCRIPT = `
import { createWriteStream, writeFileSync } from 'node:fs';
import { createRepository, PASSWORD } from ${JSON.stringify(import.meta.resolve('../e2e/restic/sealing.ts'))};
import { Restic } from './backups/restic.ts';
import { resticHost } from './backups/restic-host.ts';
import { save, sendFile } from './backups/save.ts';
import { describeTree, vmWithFolder } from './backups/test-folders.ts';
import { DataHost } from './drivers/storage/declared/test-host.ts';
import { IMAGE, SHARE } from './drivers/storage/declared/test-wiki.ts';

const teardowns = [];
const host = await DataHost.create({ teardown: (work) => teardowns.unshift(work) }, { vms: 'ext4' });
const file = (name) => host.root + '/vms/' + name;
try {
  // Random bytes would make the archive large.
  host.sh('yes image | head -c 2M >var.img; seq 2000 >persist/db/table');
  for (const volume of [IMAGE, SHARE]) await host.adopt(volume, { isInPlace: true });
  await host.start([IMAGE, SHARE]);
  await host.stop();
  writeFileSync(file('snapshot.txt'), host.data());
  await host.host.snapshot({ type: 'take', id: 's7', volumes: [IMAGE, SHARE] });
  await host.start([IMAGE, SHARE]);
  host.sh('echo newer >persist/db/log');
  writeFileSync(file('volumes.txt'), host.data());
  await host.stop();

  await createRepository(file('repository'));
  writeFileSync(file('repository.key'), PASSWORD);
  const target = { name: 'vault', settings: { repository: file('repository'), keyFile: file('repository.key') } };
  const shared = resticHost('n1', host.root + '/restic', { log: () => undefined });
  const { files, manifest, snapshot, work } = await vmWithFolder(host.outside, {
    restic: () => new Restic(target, shared, new AbortController().signal),
    client: async () => createWriteStream(file('db.tar')),
  });
  host.sh('seq 2000 >sub/random', files);
  writeFileSync(file('backup.txt'), await describeTree(files));
  await save(work, { type: 'save', job: 'j', target, facts: { cluster: 'c', schedule: null }, manifest, snapshot });
  await sendFile(work, { type: 'export', job: 'j', manifest, snapshot });
  writeFileSync(file('root.txt'), host.root);
  const kept = '*.txt volumes state/wiki repository repository.key db.tar';
  host.sh('tar --sparse --numeric-owner --xattrs --acls --exclude=n3x-reserve -czf ${target} ' + kept, file(''));
} finally {
  for (const work of teardowns) await work();
}
`;

writeFileSync(script, SCRIPT);
execFileSync(process.execPath, [script], { stdio: 'inherit' });
console.log(`wrote ${commit}/folders.tgz`);
