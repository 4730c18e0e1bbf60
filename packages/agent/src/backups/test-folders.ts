/** A VM with folders, for tests of backups and exports. Work on folders needs root. */

import { mkdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { Snapshot } from '@n3x/core/model/snapshot/snapshot';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { exec } from '../base/exec.ts';
import { IMAGE_FILE } from '../drivers/storage/pools/pool-driver.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';
import { pooledPath } from '../drivers/storage/volumes/site.ts';
import { VolumeStore } from '../drivers/storage/volumes/volume-store.ts';
import { pooledFile, sampleImage, sampleManifest } from './test-backups.ts';
import type { Work } from './work.ts';

/** Makes every kind of file. */
const SAMPLE = String.raw`
  mkdir -p sub/deep empty; echo one >file; echo two >sub/deep/two; head -c 300000 /dev/urandom >sub/random
  ln file sub/hard; ln -s sub/deep relative; ln -s /etc/passwd outside; ln -s loop loop; ln -s ../../../.. sub/up
  mkfifo pipe sub/pipe; mknod zero c 1 5
  long=$(printf '%0120d' 0); mkdir sub/$long; echo long >sub/$long/$long; ln -s $long/$long sub/far
  for name in 'a\nb' 'bad\376' 'bad\377' 'gr\303\274n' ' -> *'; do echo odd >"sub/$(printf "$name")"; done
  chown 1234:3000000 file; chmod 4750 file; chown -h 7:8 relative; chown 5:6 .; chmod 2751 .
  setfattr -n user.note -v kept file; setfacl -m u:42:rw sub/random; setfacl -d -m g:43:rx sub
  find . -exec touch -h -d @1700000000 {} +`;
/** Prints all that a copy must keep. */
const DESCRIBE = String.raw`
  find . -printf '%p %y %m %U %G %Ts %l' ! -type d -printf ' %n %s' , -printf '\n' | sort
  find . -type f -exec sha256sum {} + | sort; find . -print0 | sort -z | xargs -0 getfattr -h -d -m - -e hex`;

/** Runs a script in a directory, and returns its output. It must succeed. */
export async function shellIn(cwd: string, script: string): Promise<string> {
  const env = { PATH: process.env['PATH'], LC_ALL: 'C' };
  const { code, stdout, stderr } = await exec(['sh', '-ec', script], { cwd, env, timeoutMs: 120_000 });
  assert(code === 0, `the script succeeds: ${stderr}`);
  return stdout;
}

/** The names, owners, modes, times, links, contents, extended attributes and ACLs below a directory. */
export function describeTree(directory: string): Promise<string> {
  return shellIn(directory, DESCRIBE);
}

function unused(): never {
  throw new Error('this test does not need it');
}

/** The VM `db`, with the image `data` at /var/lib/data, and the folder `state` at /var/lib/state. */
export async function vmWithFolder(directory: string, overrides: Partial<Work> = {}) {
  const files = join(await realpath(directory), 'state');
  await mkdir(files);
  await shellIn(files, SAMPLE);
  const { path } = await sampleImage(join(directory, IMAGE_FILE), 1, [{ offset: 0, data: Buffer.from('image') }]);
  const folder = { source: async () => ({ path: files }), index: unused, confirm: async () => undefined };
  const part = async ({ uid }: { uid: string }): Promise<PooledImage> => ({
    ...pooledFile(path),
    ...(uid === 'v1-1' && { folder }),
  });
  const image = { name: 'data', sizeMib: 1, fsType: 'ext4' } as const;
  const share = { name: 'state', sizeMib: 1, fsType: 'folder' } as const;
  const declared = { path: '/persist/state', mountPoint: '/var/lib/state' } as const;
  const manifest: Manifest = {
    ...sampleManifest(1),
    spec: vmSpecSchema.parse({
      source: { kind: 'inline', volumes: [{ ...image, sizeMib: 64, mountPoint: '/var/lib/data' }] },
    }),
    volumes: [image, share],
    declared: [{ ...share, pool: 'default', declared }],
  };
  const volumes = [image, share].map((one, at) => ({ ...one, uid: `v1-${at}`, pool: 'default' }));
  const snapshot: Snapshot = {
    kind: 'snapshot',
    id: 's1',
    name: 's1',
    purpose: 'user',
    vm: 'db',
    parts: volumes.map((one) => ({ ...one, line: one.uid })),
    hostId: 1,
    atMs: 0,
    holders: [],
    targets: [],
    modifiedIndex: 1,
  };
  const pools = [{ name: 'default', path: join(directory, 'pool') }];
  const store = new VolumeStore({ pools, exec, own: async () => undefined });
  const work: Work = {
    signal: new AbortController().signal,
    store,
    images: { part, partOrView: part, viewedVolume: unused, receive: unused, progress: unused, finish: unused },
    templates: { whole: unused },
    mirrors: { restore: unused },
    loop: () => ({ state: new ClusterState(), status: { term: 1 } }),
    restic: unused,
    stage: async () => join(directory, 'stage'),
    client: unused,
    count: () => undefined,
    expect: () => undefined,
    reportShare: () => undefined,
    ...overrides,
  };
  /** Where a restore or an import of `volumes` puts the folder. */
  const restored = async () => pooledPath(await store.directory({ uid: 'v1-1', pool: 'default' }), true);
  return { files, manifest, snapshot, volumes, work, restored };
}
