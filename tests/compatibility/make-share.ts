/**
 * Writes `share.tgz` into the folder of release 0.5.0. It has a pool in which that build has put a share into an ext4
 * image, a snapshot of it, the VM's directory, and the description of the share's files:
 *
 *     node tests/compatibility/make-share.ts ddf098222
 *
 * This needs root, and the commit in the history.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commitArgument, sourcesOf } from './sources.ts';

const source = sourcesOf(commitArgument());
const storage = join(source, 'packages/agent/src/drivers/storage');
const describe = import.meta.resolve('@n3x/agent/drivers/storage/folders/test-describe');
const target = join(import.meta.dirname, '5c191af5/share.tgz');

const SCRIPT = `
import { writeFileSync } from 'node:fs';
import { describeFolder } from ${JSON.stringify(describe)};
import { DataHost, SHARE } from './declared/test-host.ts';
import { SnapshotStore } from './snapshots/snapshot-store.ts';
import { takeSnapshot } from './snapshots/snapshot-take.ts';

const teardowns = [];
const host = await DataHost.create({ teardown: (work) => teardowns.unshift(work) }, { vms: 'ext4' });
try {
  host.sh('seq 20000 >persist/db/table; setfattr -n user.note -v kept persist persist/db/table');
  host.sh('setfacl -m u:75:rx -m d:u:75:rx persist/db');
  await host.adopt(SHARE);
  await host.start([SHARE]);
  await host.store.stamp(SHARE, 1);
  host.sh('echo newer >persist/db/log');
  writeFileSync(host.root + '/vms/files.txt', describeFolder(host.directory + '/persist'));
  await host.stop();
  const context = { volumes: host.store, snapshots: new SnapshotStore(host.store), vmHost: host.host };
  const copying = { fragmented: new Set(), signal: new AbortController().signal };
  await takeSnapshot(context, { type: 'take', id: 's7', volumes: [SHARE] }, copying);
  host.sh('tar --sparse --numeric-owner --exclude=var.img -czf ${target} files.txt volumes state/wiki', host.root + '/vms');
} finally {
  for (const work of teardowns) await work();
}
`;

writeFileSync(join(storage, 'record.mjs'), SCRIPT);
execFileSync(process.execPath, [join(storage, 'record.mjs')], { stdio: 'inherit' });
console.log('wrote 5c191af5/share.tgz');
