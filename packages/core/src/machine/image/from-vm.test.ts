import t from 'tap';
import { contentNeeds } from '../../access/needs.ts';
import { reconcileImages } from '../../host/images/reconcile.ts';
import { imageState } from '../../model/image/image.ts';
import { vmSpecSchema, vmVolumes } from '../../model/vm/vm.ts';
import { newVmNotes } from '../../notes/new-vm.ts';
import { notesOn } from '../../notes/notes.ts';
import { expiredTemplates, templatesFor } from '../backup/templates.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { isNeeded } from '../snapshot/keeping.ts';
import { said, XFS } from '../snapshot/test-cluster.ts';
import type { VmSource } from './from-vm.ts';
import { ImageCluster } from './test-cluster.ts';
import { imageTroubleText } from './uses.ts';

const disk = (name: string) => ({ name, sizeMib: 100, fsType: 'none' }) as const;

/** A cluster with the running VM `db` on n2, which has the disks `root` and `data`. */
class Shop extends ImageCluster {
  constructor(can = XFS) {
    super();
    const settings = sampleSettings({ pools: [{ name: 'default', path: '/pool', reserveMib: 0 }] });
    const facts = sampleFacts({
      pools: [{ name: 'default', sizeMib: 1000, can }],
      qemu: { oldest: '7.0', newest: '10.0', firmwares: ['bios'], tpm: false },
    });
    this.apply({ type: 'hostReport', hostId: 2, addresses: [], settings, facts });
    const boot = { firmware: 'bios', diskBus: 'sata', cloudInit: false } as const;
    this.create('db', { source: { kind: 'inline', boot, volumes: [disk('root'), disk('data')] } });
    this.assign('db', 2);
    const { name, uid, assignment } = this.db;
    const volumes = vmVolumes(this.db).map((one) => one.uid);
    this.apply({ type: 'volumesCreated', name, uid, hostId: 2, epoch: assignment?.epoch ?? 0, volumes });
  }

  ask(source: Partial<VmSource> = {}, on?: number, name = 'base'): string {
    return said(this.add(name, { source: { type: 'vm', vm: 'db', ...source } }, on));
  }

  get snapshots() {
    return [...this.state.table('snapshot').all()];
  }

  take(): string {
    const id = this.snapshots.at(-1)?.id ?? '';
    this.apply({ type: 'snapshotTaken', hostId: 2, id, moment: { atMs: 5, consistency: 'running' } });
    return id;
  }

  get needed(): boolean[] {
    return this.snapshots.map((one) => isNeeded(this.state, one));
  }

  get notes(): string[] {
    return notesOn(this.state, undefined, this.image()).map(({ code }) => code);
  }
}

t.test('the host of the VM makes the image from a snapshot of one disk, which expires then', async (t) => {
  const lab = new Shop();
  t.equal(lab.ask(), 'ok');
  t.same(lab.notes, ['ImageHasFiles', 'ImageLacksVolumes', 'ImageKeepsIdentity']);
  t.equal(lab.ask(), 'ok', 'the same request again');
  t.same(
    lab.snapshots.map(({ purpose, parts }) => [purpose, ...parts.map(({ name }) => name)]),
    [['image', 'root']],
  );
  lab.settle();
  t.equal(imageState(lab.image()), 'pending', 'it waits for the snapshot');
  const snapshot = lab.take();
  const view = { state: lab.state, hostId: 2, observed: new Map(), running: new Map(), progress: new Map() };
  t.has(reconcileImages({ ...view, trouble: () => undefined })[0]?.action, {
    source: { type: 'snapshot', snapshot, uid: vmVolumes(lab.db)[0]?.uid },
  });
  t.same(lab.needed, [true]);
  lab.settle();
  t.same([lab.holders(), lab.needed], [[1, 2, 3], [false]]);
  t.has(lab.image(), { moment: { consistency: 'running' }, machine: { firmware: 'bios', diskBus: 'sata' } });
  t.match(lab.ask(), /^image base exists/, 'the disk may have changed since');
});

t.test('a VM stays until its snapshot is taken, and its image does not need it afterwards', async (t) => {
  const lab = new Shop();
  lab.ask();
  const remove = () => said(lab.apply({ type: 'vmDelete', name: 'db' }));
  t.match(remove(), /^VM db is being cloned to the image base: .*`n3xctl image delete base`/);
  const id = lab.take();
  t.match(said(lab.apply({ type: 'snapshotDelete', id })), /image base is being made from it/);
  t.equal(remove(), 'ok');
  t.same(lab.needed, [true]);
  lab.settle();
  t.equal(imageState(lab.image()), 'ready');
});

t.test('a deleted image lets go of its VM and its snapshot', async (t) => {
  const lab = new Shop();
  lab.ask();
  lab.apply({ type: 'imageDelete', name: 'base' });
  t.same(lab.needed, [false]);
  t.equal(said(lab.apply({ type: 'vmDelete', name: 'db' })), 'ok');
});

t.test('no other host takes the work over, and a failure keeps no snapshot', async (t) => {
  const failures: Record<string, (lab: Shop) => void> = {
    'its snapshot could not be taken: full': (lab) =>
      void lab.apply({ type: 'snapshotFailed', hostId: 2, id: lab.snapshots[0]?.id ?? '', failure: 'full' }),
    'n2 does not find its snapshot': (lab) =>
      void lab.apply({ type: 'snapshotSeen', hostId: 2, id: lab.take(), isThere: false }),
    'on n2, no route': (lab) => {
      lab.take();
      lab.offline.add(2);
    },
    'n2 or its pool was lost during the copy': (lab) => {
      lab.reach(2, false);
      lab.settle(300_000);
      t.equal(imageState(lab.image()), 'pending', 'it waits for a reboot');
    },
    'it is too large': (lab) => {
      lab.take();
      lab.apply({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 210 } } });
    },
  };
  for (const [text, cause] of Object.entries(failures)) {
    const lab = new Shop();
    lab.ask({ volume: 'data' });
    cause(lab);
    lab.settle(600_000);
    t.match(lab.image().failure, text);
    t.match(imageTroubleText(lab.image()), '`n3xctl image create base --from-vm db --volume data`');
    t.same([lab.needed, lab.image().machine], [[false], undefined]);
  }
});

t.test("a user's snapshot serves too, and stays", async (t) => {
  const lab = new Shop();
  lab.apply({ type: 'vmSnapshot', name: 'db', as: 'clean' });
  t.match(lab.ask({ snapshot: lab.snapshots[0]?.id }), /snapshot clean cannot be used, because it has not been taken/);
  const snapshot = lab.take();
  t.equal(lab.ask({ snapshot, volume: 'data' }), 'ok');
  t.same(lab.notes, ['ImageHasFiles']);
  lab.settle();
  t.same([imageState(lab.image()), lab.needed], ['ready', [true]]);
  t.equal(lab.ask({ snapshot, volume: 'data' }), 'ok', 'the same request again');
});

t.test('a refusal names the way out, and leaves nothing', async (t) => {
  const lab = new Shop();
  lab.create('nix');
  lab.create('new', { source: { kind: 'inline', boot: { firmware: 'bios' }, volumes: [disk('root')] } });
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  t.match(lab.ask({ vm: 'gone' }), /gone/);
  t.match(lab.ask({ vm: 'nix' }), /Nix builds its system/);
  t.match(lab.ask({ vm: 'new' }), /volume root does not exist yet/);
  t.match(lab.ask({ volume: 'log' }), /no disk log: choose among root, data$/);
  t.match(lab.ask({}, 1), /n2 has its data and makes the image: leave --host out$/);
  t.match(lab.ask({}, undefined, 'shop.base'), /projects do not share images/);
  lab.reach(2, false);
  t.match(lab.ask(), /its host n2 is unreachable$/);
  t.same([lab.snapshots, lab.state.table('image').size], [[], 0]);
  t.match(new Shop({ backend: 'nfs', snapshots: 'none', changes: false }).ask(), /cannot take snapshots/);
  t.equal(new Shop({ backend: 'ext4', snapshots: 'copy', changes: false }).ask(), 'ok', 'QEMU copies a running disk');
});

t.test('it needs the rights to read the disk', async (t) => {
  const request = { source: { type: 'vm', vm: 'db' } } as const;
  const needs = contentNeeds(new Shop().state, 'image.create', { type: 'imageCreate', name: 'base', request });
  t.same(
    needs.map(({ action, name }) => `${action} ${name}`),
    ['vm.export db', 'volume.restore db.root'],
  );
});

t.test('a VM with another machine than that of its image gets a note', async (t) => {
  const lab = new Shop();
  lab.ask();
  const notes = (boot: object) => {
    const spec = vmSpecSchema.parse({
      source: { kind: 'inline', boot, volumes: [{ ...disk('root'), image: 'base' }] },
    });
    return newVmNotes(lab.state, 'app', spec).flatMap(({ code, message }) => (code === 'OtherMachine' ? message : []));
  };
  t.same(notes({}), [
    'the system in image base ran with --firmware bios --disk-bus sata, and may not boot without that',
  ]);
  t.same(notes({ firmware: 'bios', diskBus: 'sata' }), []);
});

t.test('a backup stores the template, and it comes back from there once no host has it', async (t) => {
  const lab = new Shop();
  const backup = 'c'.repeat(64);
  lab.apply({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.ask();
  t.ok(lab.notes.includes('ImageUnsaved'));
  lab.take();
  lab.settle();
  lab.apply({ type: 'backupNow', name: 'db', target: 'vault' });
  const [job] = lab.state.table('backup').all();
  if (job === undefined) throw new Error('there is no job');
  t.strictSame(templatesFor(lab.state, job, false), [lab.image()]);
  const { id } = lab.image();
  lab.apply({
    type: 'backupEnd',
    hostId: 2,
    job: job.name,
    bytes: 0,
    ok: false,
    message: '',
    templates: [{ image: id, backup }],
  });
  t.strictSame(
    [false, true].map((checks) => templatesFor(lab.state, job, checks).length),
    [0, 1],
  );

  for (const disk of lab.disks.values()) disk.clear();
  for (const hostId of lab.holders()) lab.work(hostId);
  lab.settle();
  t.strictSame([imageState(lab.image()), lab.holders().length], ['ready', 3]);

  const stored = { id: backup, target: 'vault', vm: 'base', vmUid: id, cluster: '', atMs: 0, schedule: null };
  const facts = { ...stored, consistency: '', sizeMib: 0, isWhole: true };
  const templates = [lab.state.cluster?.id ?? '', 'other'].map((clusterId) => ({ ...facts, clusterId }));
  t.strictSame(expiredTemplates(lab.state, 'vault', { stored: [], templates }), []);
  lab.apply({ type: 'imageDelete', name: 'base' });
  t.strictSame(expiredTemplates(lab.state, 'vault', { stored: [], templates }), [backup]);
});
