import t from 'tap';
import { contentNeeds, specNeeds } from '../../access/needs.ts';
import { assert } from '../../base/assert.ts';
import { ImageControl } from '../../control/images.ts';
import { cdromsOn, imageBlocker, volumeImageOn } from '../../host/images/start-blocker.ts';
import { imageSourceSchema } from '../../model/image/image.ts';
import { approvedSchema } from '../../model/project/project.ts';
import { type VmSpec, vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { planRestore } from '../backup/draft.ts';
import { said } from '../snapshot/test-cluster.ts';
import { freeMib } from '../volume/room.ts';
import { warningsOf } from '../warning/warnings.ts';
import { CONTENT, ImageCluster } from './test-cluster.ts';

function specOf(image: string, sizeMib = 100, cdroms: string[] = []): VmSpec {
  const volumes = [{ name: 'root', sizeMib, fsType: 'none', image }];
  return vmSpecSchema.parse({ source: { kind: 'inline', boot: { firmware: 'bios', cdroms }, volumes } });
}

const remove = (lab: ImageCluster, name = 'base') => said(lab.apply({ type: 'imageDelete', name }));
const update = (lab: ImageCluster, spec: VmSpec) =>
  said(lab.apply({ type: 'vmUpdate', name: 'db', spec, rebuild: false }));
const warnings = ({ state }: ImageCluster) =>
  warningsOf(state, 0).flatMap(({ kind, code }) => (kind === 'image' ? code : []));
const files = ({ disks }: ImageCluster) => [...disks.values()].flatMap((disk) => [...disk.values()]);

/** A cluster with the disk `base` and the ISO `cd`. */
function stocked(): ImageCluster {
  const lab = new ImageCluster();
  lab.add('base');
  lab.settle();
  lab.content = { ...CONTENT, type: 'iso' };
  lab.add('cd', { spares: false }, 1);
  lab.settle();
  return lab;
}

function makeVolumes(lab: ImageCluster): void {
  const { name, uid, assignment } = lab.db;
  assert(assignment !== null, 'db has a host');
  const { hostId, epoch } = assignment;
  lab.apply({ type: 'volumesCreated', name, uid, hostId, epoch, volumes: vmVolumes(lab.db).map((one) => one.uid) });
}

t.test('an image gets three holders, takes room and quota, and forgets its credentials', async (t) => {
  const lab = stocked();
  t.same([lab.holders(), lab.holders('cd')], [[1, 2, 3], [1]]);
  t.same(
    [...lab.state.hosts()].map((host) => freeMib(lab.state, host, 'default')),
    [920, 960, 960, 1000],
  );
  t.equal(lab.state.indexes.projectUse('default').used.diskMib, 80);
  t.notMatch(JSON.stringify([...lab.state.objects()]), /me:|\?secret/);
  t.match(lab.add('base'), { ok: true, changed: false });
  t.match(said(lab.add('base', { format: 'raw' })), /images never change/);
  lab.reach(3, false);
  lab.settle(60_000);
  t.same(lab.holders(), [1, 2, 3], 'a reboot copies nothing');
  lab.settle(600_000);
  t.same(lab.holders(), [1, 2, 3, 4]);
});

t.test("another host takes a download over, and the first one's other file does not count", async (t) => {
  const lab = new ImageCluster();
  lab.add('base', {}, 4);
  lab.add('sent', { source: { type: 'upload' } }, 4);
  const { id, copies } = lab.image();
  lab.work(4);
  lab.reach(4, false);
  lab.content = { ...CONTENT, digest: 'c'.repeat(64) };
  lab.settle(15_000);
  t.match(lab.image('sent').failure, /n4 or its pool was lost during the upload/);
  lab.apply({ type: 'imageMade', name: 'base', id, hostId: 4, since: copies[0]?.since ?? 0, content: CONTENT });
  lab.reach(4, true);
  lab.settle();
  t.same(
    [lab.image(), ...files(lab)].map(({ content }) => content?.digest[0]),
    ['c', 'c', 'c', 'c'],
  );
});

t.test('the first use of the catalogue adds an image, and a VM says when that has failed', async (t) => {
  const lab = new ImageCluster();
  for (const id of [1, 2, 3, 4]) lab.offline.add(id);
  t.equal(said(lab.create('db', specOf('ubuntu/24.04'))), 'ok');
  lab.assign('db', 4);
  t.match(imageBlocker(lab.state, lab.db, 4), { phase: 'building', reason: 'WaitingForImage' });
  lab.settle();
  t.match(imageBlocker(lab.state, lab.db, 4), {
    phase: 'failed',
    message: /no route.*image create ubuntu-24-04 ubuntu\/24.04/,
  });
  t.same(warnings(lab), ['ImageFailed']);
  lab.offline.delete(1);
  const set = { name: 'web', uid: 'web', replicas: 0, maxUnavailable: 1, onFailure: 'pause' } as const;
  lab.apply({ type: 'vmSetCreate', ...set, template: specOf('ubuntu/24.04') });
  lab.settle();
  t.equal(volumeImageOn(lab.state, lab.db, 'root', 4), lab.image('ubuntu-24-04').id, 'the next use tries again');
  t.match(remove(lab, 'ubuntu-24-04'), /needed by web, db/);
});

t.test('a lost image is a warning until its disk is back', async (t) => {
  const lab = stocked();
  const disk = new Map(lab.disks.get(1));
  lab.disks.get(1)?.clear();
  lab.settle();
  t.same([warnings(lab), lab.holders()], [['ImageLost'], [1, 2, 3]]);
  t.match(said(lab.create('db', specOf('base', 100, ['cd']))), /image cd is on no host any more/);
  lab.disks.set(1, disk);
  lab.settle();
  t.same(warnings(lab), []);
});

t.test('an agent neither downloads before the servers, nor makes itself a holder', async (t) => {
  const lab = new ImageCluster();
  lab.pool(4, { capacityMib: 9000 });
  lab.apply({ type: 'hostSet', name: 'n4', role: 'agent' });
  lab.add('base');
  lab.settle();
  lab.apply({ type: 'imageHeld', name: 'base', id: lab.image().id, hostId: 4, pool: 'default' });
  t.same(lab.holders(), [1, 2, 3]);
});

t.test('images that do not suit are refused', async (t) => {
  const lab = stocked();
  lab.add('arm', { system: 'aarch64-linux' });
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  t.match(said(lab.create('shop.db', specOf('base'))), /image shop.base does not exist/);
  t.match(said(lab.create('db', specOf('debian/13.'))), /does not exist/);
  t.match(said(lab.create('db', specOf('base', 99))), /has 99M, less than its image base: create it with 100M/);
  t.match(said(lab.create('db', specOf('arm'))), /is for aarch64-linux/);
  t.match(said(lab.create('db', specOf('base', 100, ['base']))), /a CD-ROM needs an ISO/);
  lab.pool(1, { mirror: 'rbd' });
  lab.create('db', specOf('base'));
  t.notMatch(imageBlocker(lab.state, lab.db, 1)?.message ?? '', /is mirrored/);
  for (const id of [2, 3, 4]) lab.pool(id, { mirror: 'rbd' });
  t.equal(said(lab.create('other', specOf('base'))), 'ok');
});

t.test('an image beyond the quota fails and leaves no file', async (t) => {
  const lab = new ImageCluster();
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: { diskMib: { maximum: 39 } } });
  lab.add('shop.base');
  lab.settle();
  t.match(lab.image('shop.base').failure, /project shop may have 39M of disk at most/);
  t.same(files(lab), []);
  t.match(said(lab.apply({ type: 'projectDelete', name: 'shop' })), /has the image shop.base/);
});

t.test('a VM needs its image only until its volume exists, unless it is disposable', async (t) => {
  const lab = stocked();
  lab.create('db', specOf('base', 100, ['cd']));
  lab.assign('db', 4);
  t.strictSame(cdromsOn(lab.state, lab.db, 4), [undefined]);
  lab.settle();
  t.strictSame(cdromsOn(lab.state, lab.db, 4), [lab.image('cd').id]);
  t.match([remove(lab), remove(lab, 'cd')], [/needed by db/, /needed by db/]);
  makeVolumes(lab);
  t.match(update(lab, specOf('cd')), /cannot change to the image cd/);
  t.equal(update(lab, { ...specOf('base'), vcpu: 2, disposable: true, failover: 'stay' }), 'ok');
  t.match(remove(lab), /needed by db/);
  t.same([update(lab, { ...specOf('base'), vcpu: 2 }), remove(lab), remove(lab, 'cd')], ['ok', 'ok', 'ok']);
  t.equal(update(lab, { ...specOf('base'), vcpu: 3 }), 'ok');
  t.match(update(lab, specOf('base', 100, ['cd'])), /image cd does not exist/);
  t.equal(said(lab.apply({ type: 'vmRollback', name: 'db', to: 1 })), 'ok');
  t.strictSame([cdromsOn(lab.state, lab.db, 4), imageBlocker(lab.state, lab.db, 4)], [[null], undefined]);
});

t.test('a restore needs no image, and leaves a missing CD-ROM out', async (t) => {
  const lab = new ImageCluster();
  const hasCluster = (state: typeof lab.state): state is Parameters<typeof planRestore>[0] => !!state.cluster;
  for (const [name, image] of [
    ['db', 'base'],
    ['deb', 'debian/13'],
  ] as const) {
    assert(hasCluster(lab.state), 'there is a cluster');
    const plan = planRestore(lab.state, specOf(image, 100, ['cd']), { name }, 0);
    assert(plan.ok, 'the restore is possible');
    t.match(plan, { mayStart: true, leftOut: [{ message: /without the CD-ROM cd/ }] });
    const restore = { name, uid: name, spec: plan.spec, on: plan.host.id, labels: [] };
    t.equal(said(lab.apply({ type: 'backupRestore', ...restore, after: 'stay' })), 'ok');
  }
  t.equal(lab.state.table('image').size, 0);
});

t.test('a URL needs an approval of exactly its text, apart from the login', async (t) => {
  const lab = new ImageCluster();
  const approve = { sources: ['https://images.invalid/a'], networks: [] };
  lab.apply({ type: 'projectSet', name: 'default', quotas: {}, approve });
  const needs = (source: object) =>
    contentNeeds(lab.state, 'image.create', {
      type: 'imageCreate',
      name: 'a',
      request: { source: imageSourceSchema.parse(source) },
    });
  t.same(needs({ type: 'catalogue', entry: 'debian/13' }), []);
  t.same(needs({ type: 'url', url: 'https://me:secret@images.invalid/a' }), []);
  t.match(needs({ type: 'url', url: 'https://me:secret@images.invalid/a?secret' }), [
    { action: 'vm.privileged', because: /--image 'https:\/\/images.invalid\/a\?\.\.\.'`$/ },
  ]);
  const images = { sources: [], networks: [], images: ['https://images.invalid/b', 'https://images.invalid/c?...'] };
  lab.apply({ type: 'projectSet', name: 'default', quotas: {}, approve: images });
  const allowed = () =>
    ['b', 'b?secret', 'bb', 'c?secret'].filter(
      (path) => needs({ type: 'url', url: `https://images.invalid/${path}` }).length === 0,
    );
  t.same(allowed(), ['b', 'c?secret']);
  const flake = vmSpecSchema.parse({ source: { kind: 'flake', ref: 'https://images.invalid/b', attribute: 'x' } });
  t.match(specNeeds(lab.state, 'x', flake), [{ action: 'vm.privileged' }], 'that approves no flake');
  lab.apply({ type: 'projectSet', name: 'default', quotas: {}, withdraw: images });
  t.same(allowed(), []);
  for (const url of ['https://images.invalid/c?secret', 'https://me:secret@images.invalid/c']) {
    t.notOk(approvedSchema.safeParse({ images: [url] }).success, 'viewers would see the secret');
  }
  for (const url of ['https://b.invalid\\@images.invalid/a', 'https://b.invalid#@images.invalid/a', 'file:///a']) {
    t.notOk(imageSourceSchema.safeParse({ type: 'url', url }).success, url);
  }
});

t.test('an image that many hosts need goes to four of them for each holder at a time', async (t) => {
  const lab = stocked();
  const ids = Array.from({ length: 100 }, (_, at) => at + 5);
  for (const id of ids) lab.join(`n${id}`);
  lab.members([1, 2, 3], [4, ...ids]);
  for (const id of ids) {
    lab.pool(id);
    lab.create(`db-${id}`, specOf('base'));
    lab.assign(`db-${id}`, id);
  }
  const waves: number[] = [];
  while (waves.at(-1) !== 0) {
    for (let pass = 0; pass < 2; pass++) {
      for (const one of new ImageControl().plan(lab.state, 0, { peers: new Map() }))
        if (one.type === 'command') lab.apply(one.command);
    }
    const { name, id, copies } = lab.image();
    const fetching = copies.filter(({ isWhole }) => !isWhole);
    for (const { hostId, pool } of fetching) lab.apply({ type: 'imageHeld', name, id, hostId, pool });
    waves.push(fetching.length);
  }
  t.same(waves, [16, 76, 8, 0]);
});
