/** The part of folders-zfs.test.ts that runs within its machine: `folders-zfs.ts FOLDER`. Prints what it has found. */
import { execFileSync } from 'node:child_process';
import { mkdtemp } from 'node:fs/promises';
import { restoreVolume } from '@n3x/agent/drivers/storage/snapshots/snapshot-restore';
import { newSite, writeSite } from '@n3x/agent/drivers/storage/volumes/site';
import { park, place } from '@n3x/agent/drivers/storage/volumes/site-moves';
import { measureFolder } from '@n3x/agent/drivers/storage/volumes/volume-data';
import { ViewHost } from '../../compliance/snapshots/view-hosts.ts';

const folder = process.argv[2] ?? '';
const VOLUME = { uid: 'v1-0', name: 'wiki', pool: 'default', sizeMib: 1, fsType: 'folder', writer: 0 } as const;
const DESCRIBE = `find . -mindepth 1 -name '.n3x-*' -prune -o -printf '%p %y %m %U:%G %T@ %l\\n' -type f -exec cat {} + | sort`;

const sh = (script: string, cwd = folder) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' }).trim();
const hostIn = (path: string, other: () => ViewHost) => new ViewHost(path, other, () => undefined);
const source: ViewHost = hostIn(await mkdtemp('/srv/pool-'), () => target);
const target: ViewHost = hostIn(await mkdtemp('/srv/pool-'), () => source);
const { store, snapshots } = source.volumes;
const countSnapshots = () => Number(sh('zfs list -H -t snapshot | wc -l', '/'));

async function replicate(id: string, base: string, meanwhile = 'true'): Promise<string> {
  await source.must({ type: 'take', id, volumes: [VOLUME], mayStayView: true });
  sh(meanwhile);
  await target.must({
    type: 'fetch',
    id,
    sourceId: 1,
    compareMs: 1,
    volumes: [{ ...VOLUME, base: { snapshot: base, uid: VOLUME.uid } }],
  });
  await source.must({ type: 'release', id });
  const part = await target.volumes.snapshots.part({ snapshot: id, uid: VOLUME.uid });
  return sh(DESCRIBE, (await part?.folder?.source())?.path ?? '/missing');
}

sh('mkdir d; echo one >d/file; ln -s /etc link; chown 71:72 d; chmod 2750 d');
await store.make(VOLUME, async (_, directory) => {
  await writeSite(directory, await newSite(VOLUME.uid, folder, 'placed'));
  return await measureFolder(directory, folder);
});
const first = sh(DESCRIBE);
await source.must({ type: 'take', id: 's1', volumes: [VOLUME] });
const replica = await replicate('s2', 's0', 'echo two >d/file; mv d e');
const second = sh(DESCRIBE);
const nextReplica = await replicate('s3', 's2');
const copy = { ...VOLUME, uid: 'v2-0' };
await restoreVolume(store, snapshots, { type: 'restore', volume: copy, from: { snapshot: 's1', uid: VOLUME.uid } });
const restored = sh(DESCRIBE, (await store.find(copy))?.files ?? '/missing');
const kept = countSnapshots();
await source.must({ type: 'drop', id: 's1' });
const { way } = (await store.find(VOLUME)) ?? {};
await store.change(VOLUME, ({ sited }) => park(sited));
const parked = sh(`[ ! -e ${folder} ] || ls ${folder}`, '/');
await store.change(VOLUME, ({ sited }) => place(sited, folder, {}));
const found = {
  first,
  second,
  way,
  replica,
  nextReplica,
  restored,
  parked,
  placed: sh(DESCRIBE),
  snapshots: [kept, countSnapshots()],
};
process.stdout.write(JSON.stringify(found), () => process.exit());
