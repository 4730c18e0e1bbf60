import t from 'tap';
import { droppedVolumeProblem, placesAreKnown } from '../../host/vm/data-places.ts';
import { driverVm } from '../../host/vm/want.ts';
import { type Vm, type VmSpecInput, type VmStatus, vmVolumes } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import { isDisposable } from '../../model/volume/vm-data.ts';
import { hasPartialBackup } from '../backup/gaps.ts';
import { activeJobs } from '../backup/queue.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import { vmWarnings } from '../warning/warnings.ts';

const FLAKE = { source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' } } as const;
const MODULE: Partial<VmSpecInput> = { source: { kind: 'inline', modules: [{ kind: 'text', name: 'm', text: '{}' }] } };
const IMAGE: DataPlace = { type: 'image', path: 'var.img', mountPoint: '/var', sizeMib: 64, fsType: 'ext4' };
const SHARE: DataPlace = { type: 'share', path: 'persist', mountPoint: '/persist' };
const USED = [IMAGE, SHARE].map((place): DataPlace => ({ ...place, isOccupied: true }));
const STORE: DataPlace = { type: 'share', path: '/nix/store', readOnly: true };
const NAS: DataPlace = { type: 'share', path: '/mnt/nas/db' };

class Lab extends DataCluster {
  report(places: DataPlace[] | undefined, changes: Partial<VmStatus> = {}): this {
    const { name, uid, assignment, generation } = this.db;
    const evaluated = { vcpu: 1, memoryMib: 512, ...(places && { places }) };
    const status = {
      ...this.db.status,
      phase: 'running' as const,
      reason: '',
      message: '',
      currentRunner: '/nix/store/r',
      evaluated,
    };
    const reports = [
      { name, uid, epoch: assignment?.epoch ?? 0, status: { ...status, observedGeneration: generation, ...changes } },
    ];
    this.run({ type: 'vmReport', hostId: assignment?.hostId ?? 0, reports });
    return this;
  }

  move(): string {
    const { name, uid, assignment } = this.db;
    return said(
      this.apply({ type: 'vmMove', name, uid, epoch: assignment?.epoch ?? 0, cause: 'migrate', targetId: 2 }),
    );
  }

  update(changes: Partial<Vm['spec']>): string {
    return said(this.apply({ type: 'vmUpdate', name: 'db', spec: { ...this.db.spec, ...changes }, rebuild: false }));
  }

  rebuild(): this {
    this.run({ type: 'vmUpdate', name: 'db', spec: this.db.spec, rebuild: true });
    return this;
  }

  attach(uid: string, mountPoint: string): string {
    return said(this.apply({ type: 'volumeAttach', name: 'db', uid, mountPoint }));
  }

  get paths(): (string | undefined)[] {
    return vmVolumes(this.db).map(({ declared }) => declared?.path);
  }

  adopt(mib = 64): string {
    return said(this.apply({ type: 'vmAdoptVolumes', name: 'db', places: USED.map(({ path }) => ({ path, mib })) }));
  }

  transferred(failure?: string): void {
    const index = this.db.volumeTransfer?.index ?? 0;
    this.run({ type: 'vmVolumesTransferred', hostId: 1, name: 'db', index, ...(failure && { failure }) });
  }

  get names(): string[] {
    return vmVolumes(this.db).map(({ name }) => name);
  }
}

for (const [kind, spec] of Object.entries({ flake: FLAKE, module: MODULE })) {
  t.test(`the data of a ${kind} keeps its VM on its host`, async (t) => {
    for (const places of [USED, [NAS], undefined, [{ type: 'other' as const, path: 'pci:0000:01:00.0' }]]) {
      const lab = new Lab({ ...spec, failover: 'restart' }).report(places);
      t.match(lab.move(), /stays on n1: it (?:has|may have) data that only its host has/);
      t.notOk(isDisposable(lab.db), 'so it is not preempted or rebalanced');
      if (places !== USED) t.match(lab.update({ maxLossSeconds: 300 }), /--max-loss cannot work/);
      t.ok(vmWarnings(lab.state, lab.db, 0).some(({ code }) => code === 'DataUnprotected'));
      lab.lose();
      t.match(said(lab.assign('db', 2)), /does not have its data, which is on n1/);
      lab.reach(1, true);
      t.equal(said(lab.assign('db', 1)), 'ok');
    }
  });

  t.test(`a ${kind} moves with the store, with shared storage, or as disposable`, async (t) => {
    t.equal(new Lab(spec).report([STORE]).move(), 'ok');
    t.equal(new Lab({ ...spec, sharedStorage: ['/mnt/nas'] }).report([NAS]).move(), 'ok');
    t.match(new Lab({ ...spec, sharedStorage: ['/mnt/na'] }).report([NAS]).move(), /--shared-storage \/mnt\/nas\/db/);
    t.equal(new Lab({ ...spec, disposable: true }).report(USED).move(), 'ok');
  });

  t.test(`the new places of a ${kind} are volumes from the start`, async (t) => {
    const lab = new Lab(spec).report([IMAGE, SHARE, STORE]);
    t.same(
      vmVolumes(lab.db).map(({ name, fsType, created }) => [name, fsType, created]),
      [
        ['var', 'ext4', true],
        ['persist', 'folder', true],
      ],
    );
    t.notOk(isDisposable(lab.db));
    t.equal(lab.move(), 'ok');
  });
}

t.test('without room in the pool, a new VM runs as under microvm.nix, and stays', async (t) => {
  const lab = new Lab(FLAKE).report([{ ...IMAGE, sizeMib: 5000 }]);
  t.same(lab.names, []);
  t.match(lab.move(), /volume adopt db/);
});

t.test('a place that appears during a move cancels it', async (t) => {
  const lab = new Lab(MODULE).report([]);
  t.equal(lab.move(), 'ok');
  t.equal(lab.report([NAS]).db.moving, undefined);
});

t.test('a stopped VM with data does not leave a host that its new build has outgrown', async (t) => {
  const lab = new Lab(FLAKE).report(USED);
  lab.report(USED, { phase: 'starting', evaluated: { vcpu: 1, memoryMib: 9_000_000, places: USED } });
  t.equal(lab.db.moving, undefined);
});

t.test('an adoption counts only from its last entry on', async (t) => {
  const lab = new Lab({ ...FLAKE, failover: 'restart' }).report(USED);
  t.equal(lab.adopt(900), 'ok', 'data that stays in place needs no room');
  t.match(lab.move(), /being transferred/);
  lab.transferred('no space');
  t.same([lab.names, lab.db.transferFailure?.message], [[], 'no space']);

  t.equal(lab.adopt(), 'ok');
  lab.lose();
  t.same(lab.names, []);
  t.match(said(lab.assign('db', 2)), /does not have its data/);
  lab.reach(1, true);
  lab.must(lab.assign('db', 1));

  t.equal(lab.adopt(), 'ok');
  lab.transferred();
  t.same([lab.names, lab.db.home], [['var', 'persist'], undefined]);
  t.equal(lab.move(), 'ok');
});

t.test('a release gives the data back first, and keeps the volumes if that fails', async (t) => {
  const lab = new Lab(FLAKE).report([IMAGE, SHARE]);
  const release = () => lab.run({ type: 'vmRelease', name: 'db' });
  release();
  lab.transferred('no space');
  t.same([lab.names, lab.db.deleting], [['var', 'persist'], false]);
  release();
  lab.transferred();
  t.same(lab.report([IMAGE, SHARE]).names, [], 'the places do not become volumes again');
  t.match(lab.move(), /only its host has/);
  release();
  t.ok(lab.db.releasing);
});

t.test('a build must keep the paths of its volumes, until they are detached', async (t) => {
  const lab = new Lab(FLAKE).report([IMAGE]).rebuild();
  const problem = (places: DataPlace[]) => droppedVolumeProblem(driverVm(lab.db, 1), places);
  t.equal(problem([IMAGE, SHARE]), undefined);
  t.match(problem([]), /no longer has the image var.img.*volume detach db\/var/);
  t.match(problem([{ ...IMAGE, path: 'new.img' }]), /has new.img instead of/);
  t.match(problem([{ ...SHARE, path: 'var.img' }]), /no longer has/);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid: lab.uid() });
  t.equal(problem([]), undefined);
});

t.test('a volume that was attached again follows its mount point, also into a rollback', async (t) => {
  const renamed = [{ ...IMAGE, path: 'state.img' }];
  const lab = new Lab(FLAKE).report([IMAGE]);
  const problem = (places: DataPlace[]) => droppedVolumeProblem(driverVm(lab.db, 1), places);
  const uid = lab.uid();
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  t.same(driverVm(lab.db, 1).detachedPaths, ['var.img']);
  lab.rebuild().stop();
  t.match(lab.attach(uid, '/vra'), /give --mount one of \/var,/);
  t.equal(lab.attach(uid, '/var'), 'ok');
  t.match(lab.attach(uid, '/other'), /is var of VM db already, mounted at \/var: detach it/);
  t.equal(problem(renamed), undefined);
  t.match(problem([{ ...IMAGE, path: '/srv/var.img' }]), /has \/srv\/var.img instead of .* write var.img in its/);
  lab.report(renamed, { pid: 7 });
  t.same([lab.uid(), lab.paths, lab.db.detachedPaths, lab.db.home], [uid, ['state.img'], undefined, undefined]);
  t.match(problem([IMAGE]), /volume attach/, 'the next update must keep the path again');

  lab.run({ type: 'vmRollback', name: 'db' });
  t.equal(problem([IMAGE]), undefined);
  t.same([lab.report([IMAGE]).uid(), lab.paths], [uid, ['var.img']]);
});

t.test('a new VM gets kept volumes before its first boot', async (t) => {
  const lab = new Lab(FLAKE).report([IMAGE, SHARE]);
  const uids = [lab.uid(0), lab.uid(1)] as const;
  lab.stop();
  for (const uid of uids) lab.run({ type: 'volumeDetach', uid });
  lab.run({ type: 'vmCreate', name: 'new', uid: 'new', spec: lab.db.spec, power: 'stopped' });
  for (const uid of uids) lab.run({ type: 'volumeAttach', name: 'new', uid });
  const vm = lab.state.vm('new') ?? lab.db;
  t.same(
    vmVolumes(vm).map(({ uid }) => uid),
    uids,
  );
  t.equal(droppedVolumeProblem(driverVm(vm, 1), [IMAGE, SHARE]), undefined);
  t.match(droppedVolumeProblem(driverVm(vm, 1), [IMAGE]), /no longer has the share persist/);
});

t.test('no disk becomes a share, and no share a disk', async (t) => {
  const lab = new Lab(MODULE).report([IMAGE, SHARE]);
  const image = lab.uid(0);
  const share = lab.uid(1);
  lab.stop();
  for (const uid of [image, share]) lab.run({ type: 'volumeDetach', uid });
  const attach = lab.attach.bind(lab);
  t.match(attach(image, '/persist'), /file system is ext4, not share/);
  t.match(attach(share, '/var'), /file system is folder, not ext4/);
  t.match(attach(share, '/other'), /cannot be the disk of a guest/);
  t.same([attach(share, '/persist'), attach(image, '/var')], ['ok', 'ok']);
  t.equal(lab.db.home, undefined);
});

t.test('a backup is partial, with a warning, until each place is a volume in it or is excluded', async (t) => {
  const volumes = [{ name: 'data', sizeMib: 100 }];
  const lab = new Lab({ source: { kind: 'inline', modules: [{ kind: 'text', name: 'm', text: '{}' }], volumes } });
  lab.report([...USED, STORE, NAS]);
  const warning = () => vmWarnings(lab.state, lab.db, lab.wallMs).find(({ code }) => code === 'BackupPartial')?.message;
  const backUp = () => {
    lab.run({ type: 'backupNow', name: 'db', target: 'vault' });
    const job = activeJobs(lab.state).find(({ type }) => type === 'backup')?.name ?? '';
    const made = { id: 'a'.repeat(64), atMs: lab.wallMs, isBase: true };
    lab.run({ type: 'backupEnd', hostId: 1, job, ok: true, message: '', bytes: 0, made });
  };
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  t.equal(warning(), undefined, 'nobody has asked for backups');
  backUp();
  t.ok(hasPartialBackup(lab.db));
  t.match(
    warning(),
    /lack the image var.img, the share persist, the share \/mnt\/nas\/db: run `n3xctl volume adopt db`/,
  );
  lab.update({ backupExclude: ['/mnt/nas', '/persist'] });
  t.match(
    warning(),
    /lack the image var.img:.* --backup-exclude \/mnt\/nas --backup-exclude \/persist --backup-exclude var.img`$/,
  );
  lab.update({ backupExclude: ['/mnt/nas', '/persist', 'var.img'] });
  t.same([hasPartialBackup(lab.db), warning()], [false, undefined]);
  lab.update({ backupExclude: ['/mnt/nas'] });
  lab.adopt();
  lab.transferred();
  t.same([hasPartialBackup(lab.db), warning()], [true, undefined], 'the backup is older than the volumes');
  backUp();
  t.notOk(hasPartialBackup(lab.db));
});

const sizeWarning = ({ state, db }: Lab) =>
  vmWarnings(state, db, 0).find(({ code }) => code === 'DiskNotGrown')?.message;

t.test('a volume grows with the size that a build declares, and never shrinks', async (t) => {
  const lab = new Lab(FLAKE).report([IMAGE]);
  const sizes = () => vmVolumes(lab.db).map(({ sizeMib }) => sizeMib);
  const larger = { ...IMAGE, sizeMib: 100 };
  const observed = { name: 'db', ready: false, evaluated: { vcpu: 1, memoryMib: 512, places: [larger] } };
  t.notOk(placesAreKnown(lab.db, observed), 'the guest does not start before the log has the size');
  lab.rebuild().report([larger]);
  t.same(sizes(), [100]);
  t.ok(placesAreKnown(lab.db, observed));
  lab.report([IMAGE]);
  t.same([sizes(), sizeWarning(lab)], [[100], undefined]);
  lab.report([{ type: 'image', path: 'var.img', mountPoint: '/var', customSizeMib: 120 }]);
  t.same(sizes(), [120], 'also with mkfsExtraArgs');
});

t.test('a pool and a quota keep a volume at its size, with a warning', async (t) => {
  const lab = new Lab(FLAKE).report([IMAGE]);
  lab.report([{ ...IMAGE, sizeMib: 60_000_000 }]);
  t.match(sizeWarning(lab), /^its image var.img has 64M instead of .*: n1 has .* free of .* in its pool default/);
  lab.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 80 } } });
  lab.report([{ ...IMAGE, sizeMib: 100 }]);
  t.match(sizeWarning(lab), /instead of 100M: VM db cannot get 100M for var/);
  t.equal(vmVolumes(lab.db)[0]?.sizeMib, 64);
  lab.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 100 } } });
  t.match(sizeWarning(lab), /restart the VM$/);
  lab.report([{ ...IMAGE, sizeMib: 100 }], { phase: 'stopping' });
  t.same([vmVolumes(lab.db)[0]?.sizeMib, sizeWarning(lab)], [100, undefined]);
  lab.report([{ ...IMAGE, notGrown: 'cannot grow' }]);
  t.equal(sizeWarning(lab), 'its image var.img cannot grow');
});
