/** What another cluster left on the disks of a host: volumes under the same uid, microVMs under the same name. */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SampleCluster } from '@n3x/core/machine/sample';
import t from 'tap';
import { exec } from '../../base/exec.ts';
import { HOST_MARK_FILE, type MemberView, readMark, writeMark } from '../../base/mark.ts';
import { scratch } from '../../base/test-scratch.ts';
import { Layout } from '../microvm/layout.ts';
import type { Marker } from '../microvm/marker.ts';
import { PoolMarks } from '../storage/pools/pool-marks.ts';
import { VolumeStore } from '../storage/volumes/volume-store.ts';
import { findLeftVolumes } from './left-behind.ts';

const VOLUME = { uid: 'v5-0', name: 'data', pool: 'default', sizeMib: 16, fsType: 'ext4' as const };
const OTHER = { cluster: 'b'.repeat(32), host: 'n1' };

class Place {
  readonly cluster = new SampleCluster();
  readonly member: MemberView = () => ({ state: this.cluster.state, hostId: 1 });
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  store(member: MemberView | null = this.member, data = 'data'): VolumeStore {
    const pools = [{ name: 'default', path: join(this.directory, 'pool') }];
    const marks = new PoolMarks(join(this.directory, data));
    return new VolumeStore({
      pools,
      exec,
      own: async () => undefined,
      marks,
      ...(member === null ? {} : { member }),
    });
  }

  layout(): Layout {
    const { directory, member } = this;
    const dirs = { stateDir: join(directory, 'vms'), gcrootsDir: join(directory, 'roots') };
    return new Layout({ ...dirs, owner: undefined, member });
  }
}

async function place(t: { teardown(work: () => Promise<void>): void }): Promise<Place> {
  const directory = await scratch(t);
  return new Place(directory);
}

t.test('a volume gets its own directory when another cluster left the same uid', async (t) => {
  const host = await place(t);
  const store = host.store();
  await store.create(VOLUME);
  const old = await store.directory(VOLUME);
  await writeFile(join(old, 'volume.img'), 'precious', { flag: 'r+' });
  await writeMark(old, OTHER);
  t.equal(await store.find(VOLUME), undefined, 'it is no volume of this cluster');
  await store.remove(VOLUME);
  await store.discard(VOLUME);
  await store.sweep();
  t.equal((await readFile(join(old, 'volume.img'))).subarray(0, 8).toString(), 'precious');
  await store.create(VOLUME);
  const found = await store.find(VOLUME);
  t.match(found, { epoch: 0 });
  t.not(found?.directory, old);
  t.equal((await store.list(() => t.fail('all can be read'))).volumes.length, 2);
  await store.stamp({ ...VOLUME, writer: 0 }, 7);
  t.match(await host.store().find(VOLUME), { epoch: 7, directory: found?.directory });
  const left = await findLeftVolumes(host.layout(), store);
  t.match(left, [{ what: 'default/v5-0', name: 'data', leftBy: 'host n1 in cluster bbbbbbbb' }]);
  await store.remove(VOLUME);
  t.same(await readdir(join(host.directory, 'pool')), ['.n3x-pool.json', 'v5-0']);
});

t.test('volumes from before marks are the host’s that used the pool then, and nobody else’s', async (t) => {
  const host = await place(t);
  const before = host.store(null);
  await before.create(VOLUME);
  await rm(join(host.directory, 'data/default.named'));
  t.equal(await readMark(await before.directory(VOLUME)), undefined);
  const anew = host.store(host.member, 'another-data-directory');
  t.match((await anew.list(() => t.fail('all can be read'))).volumes, [{ uid: 'v5-0' }]);
  t.equal(await anew.find(VOLUME), undefined, 'a host that lost its data directory has none of them');
  const upgraded = host.store();
  await upgraded.list(() => t.fail('all can be read'));
  t.match(await upgraded.find(VOLUME), { uid: 'v5-0' }, 'a host that was upgraded in place goes on');
  t.match(await readMark(await upgraded.directory(VOLUME)), { host: host.cluster.state.host(1)?.name });
});

t.test('a host that becomes a member of another cluster claims nothing that names nobody', async (t) => {
  const host = await place(t);
  await host.store(null).create(VOLUME);
  await rm(join(host.directory, 'data/default.named'));
  await new PoolMarks(join(host.directory, 'data')).disownAllUnnamed();
  const store = host.store();
  await store.list(() => t.fail('all can be read'));
  t.equal(await store.find(VOLUME), undefined);
});

t.test('a marker of another cluster makes no VM of this one', async (t) => {
  const host = await place(t);
  const layout = host.layout();
  host.cluster.create('db');
  const marker: Marker = {
    format: 1,
    uid: 'uid-db',
    epoch: 3,
    builtGeneration: 1,
    restarts: 0,
    volumes: [],
    run: null,
  };
  await layout.create('db', marker);
  t.match(await layout.claim('db'), { kind: /^managed$/, marker });
  await writeMark(layout.directory('db'), OTHER);
  t.match(await layout.claim('db'), { kind: 'foreign', left: { marker, mark: OTHER } });
  await t.rejects(layout.managed('db', 'uid-db'), { reason: 'NotManaged', message: /not managed by n3x/ });
  // As the released build left it: the cluster that knows its uid made it.
  await rm(layout.path('db', HOST_MARK_FILE));
  t.match(await layout.claim('db'), { kind: /^managed$/ });
  await writeFile(layout.path('db', 'n3x.json'), JSON.stringify({ ...marker, uid: 'uid-other' }));
  t.match(await layout.claim('db'), { kind: 'foreign' });
});
