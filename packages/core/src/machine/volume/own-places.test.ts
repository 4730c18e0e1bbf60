/** How the images and folders of a guest become volumes where they lie. */
import t from 'tap';
import { expendableParts, mustVacate } from '../../host/volumes/own-data.ts';
import { manifestSchema } from '../../model/backup/backup-job.ts';
import { type VmSpecInput, type VmStatus, vmVolumes } from '../../model/vm/vm.ts';
import type { DataPlace } from '../../model/volume/data-place.ts';
import type { PoolAbilities } from '../../model/volume/pool.ts';
import { snapshotGapNotes } from '../../notes/backup-gaps.ts';
import { selects } from '../backup/due.ts';
import { inPlaceNotes, sharedFolderText } from '../backup/in-place-plan.ts';
import { activeJobs } from '../backup/queue.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const FLAKE = { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' } as const;
const FOLDER: DataPlace = { type: 'share', path: '/persist/db', mountPoint: '/var/lib', role: 'own' };
const IMAGE: DataPlace = { type: 'image', path: '/persist/db.img', mountPoint: '/srv', sizeMib: 64, role: 'own' };
const MEDIA: DataPlace = { type: 'share', path: '/srv/media', mountPoint: '/media', role: 'host' };
const EXT4: PoolAbilities = { backend: 'ext4', snapshots: 'copy', changes: false, replicates: true };

/** A guest that runs on ext4 with plain places. */
class Lab extends DataCluster {
  readonly #places: DataPlace[];

  constructor(places: DataPlace[], spec: Partial<VmSpecInput> = {}, can = EXT4) {
    super({ source: FLAKE, failover: 'restart', ...spec }, can);
    this.makesViews = true;
    this.#places = places;
    // The host does not act, so that a test sees each transfer.
    this.idle.add(1);
    this.report();
  }

  report(changes: Partial<VmStatus> = {}): void {
    const { name, uid, assignment, generation } = this.db;
    const evaluated = { vcpu: 1, memoryMib: 512, places: this.#places };
    const seen = { phase: 'running', reason: '', message: '', pid: 7, currentRunner: '/nix/store/r' } as const;
    const status = { ...this.db.status, ...seen, evaluated, observedGeneration: generation, ...changes };
    this.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status }] });
  }

  /** Lets the host work until nothing is left to do. */
  work(seconds = 0): void {
    this.idle.delete(1);
    this.settle(seconds);
    this.idle.add(1);
  }

  limitLoss(maxLossSeconds: number | undefined): string {
    const { maxLossSeconds: _, ...rest } = this.db.spec;
    const spec = { ...rest, ...(maxLossSeconds && { maxLossSeconds }) };
    return said(this.apply({ type: 'vmUpdate', name: 'db', spec, rebuild: false }));
  }

  adopt({ path }: DataPlace, use?: 'shared' | 'exclusive'): string {
    return said(this.apply({ type: 'vmAdoptVolumes', name: 'db', places: [{ path, mib: 5 }], ...(use && { use }) }));
  }

  refuse(position: number, failure: string): void {
    const index = this.db.volumeTransfer?.index ?? 0;
    this.run({ type: 'vmVolumesTransferred', hostId: 1, name: 'db', index, failure, refused: this.uid(position) });
  }

  move(): string {
    const { name, uid, assignment } = this.db;
    const epoch = assignment?.epoch ?? 0;
    return said(this.apply({ type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId: 2 }));
  }

  get paths(): (string | undefined)[] {
    return vmVolumes(this.db).map(({ declared }) => declared?.path);
  }
}

t.test('--max-loss makes volumes of own places without a restart, and replicates them on ext4', async (t) => {
  const lab = new Lab([FOLDER, IMAGE]);
  t.equal(lab.limitLoss(300), 'ok');
  lab.report();
  t.match(lab.db.volumeTransfer, { type: 'adopt', isInPlace: true });
  lab.work();
  t.same(
    vmVolumes(lab.db).map(({ name, fsType, created, keep }) => [name, fsType, created, keep]),
    [
      ['db', 'folder', true, true],
      ['db-2', 'none', true, true],
    ],
  );
  t.same([lab.db.home, lab.db.restarts], [undefined, 0]);
  const [replica] = lab.all('replica');
  t.equal(replica?.parts.length, 2);
  t.same(replica?.holders.map(({ hostId, isView = false }) => [hostId === 1, isView]).sort(), [
    [false, false],
    [true, true],
  ]);
});

t.test("--max-loss is refused for a folder that may be the host's", async (t) => {
  t.match(
    new Lab([FOLDER, MEDIA]).limitLoss(300),
    /--max-loss cannot work.* in the share \/srv\/media: run `n3xctl volume adopt db \/srv\/media`/,
  );
});

t.test('a pool that copies gives a running guest no replica of an image, unless its host says so', async (t) => {
  const { replicates: _, ...can } = EXT4;
  const lab = new Lab([IMAGE], {}, can);
  lab.limitLoss(300);
  lab.report();
  lab.work();
  t.same([lab.paths, lab.all('replica')], [[IMAGE.path], []]);
  t.match(lab.db.replication?.problem, /has no instant snapshots for replicas/);
});

t.test('a guest that boots may not have made its images yet', async (t) => {
  const lab = new Lab([IMAGE]);
  lab.report({ phase: 'starting' });
  lab.limitLoss(300);
  lab.report({ phase: 'starting' });
  t.same(lab.paths, []);
  lab.report();
  t.same(lab.paths, [IMAGE.path]);
});

t.test('a refused place stays as it is, holds up no other, and is tried again after an hour', async (t) => {
  const lab = new Lab([FOLDER, IMAGE]);
  lab.limitLoss(300);
  lab.report();
  const refused = lab.uid(0);
  lab.refuse(0, 'the host uses /persist/db too');
  t.notOk(mustVacate(lab.state, refused));
  lab.work();
  t.same(lab.paths, [IMAGE.path]);
  t.ok(mustVacate(lab.state, lab.uid()));
  t.match(lab.move(), /in the share \/persist\/db: the host uses \/persist\/db too$/);
  lab.work(3601);
  t.same([lab.paths, lab.db.refusedPlaces], [[IMAGE.path, FOLDER.path], undefined]);
});

t.test('a move names the one command that takes all own places', async (t) => {
  const lab = new Lab([FOLDER, IMAGE]);
  t.match(lab.move(), /only its host has, in .*: run `n3xctl volume adopt db`$/);
  lab.run({ type: 'vmAdoptVolumes', name: 'db', places: [], own: 'all' });
  lab.work();
  t.equal(lab.move(), 'ok');
});

t.test('a schedule selects a VM with own places, and adopts them before its first backup', async (t) => {
  const scheduled = (places: DataPlace[]) => {
    const lab = new Lab(places);
    lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
    const settings = { target: 'vault', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
    lab.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
    return lab;
  };
  const isSelected = ({ state, db }: Lab) =>
    [...state.table('backupschedule').all()].some((one) => selects(state, one, db));
  t.notOk(isSelected(scheduled([MEDIA])));
  const lab = scheduled([FOLDER, MEDIA]);
  t.ok(isSelected(lab));
  lab.settle(60);
  const due = { type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: lab.wallMs } as const;
  lab.run(due);
  t.same([lab.paths, activeJobs(lab.state).length], [[FOLDER.path], 0]);
  lab.work();
  lab.run(due);
  t.equal(activeJobs(lab.state).length, 1);
});

t.test('a shared folder keeps its VM and its path, until a user says that it is exclusive', async (t) => {
  const lab = new Lab([MEDIA]);
  lab.adopt(MEDIA);
  lab.work();
  t.match(lab.move(), /others use that folder too.*volume adopt db \/srv\/media --exclusive/);
  t.match(lab.limitLoss(300), /--max-loss cannot work/);
  t.match(snapshotGapNotes(lab.db)[0]?.message, 'only backups have the share /srv/media');
  t.notOk(mustVacate(lab.state, lab.uid()));
  t.equal(lab.adopt(MEDIA, 'exclusive'), 'ok');
  t.ok(mustVacate(lab.state, lab.uid()));
  t.equal(lab.move(), 'ok');
});

t.test('a folder that becomes shared ends no protection silently, and its last replica is of no use', async (t) => {
  const lab = new Lab([FOLDER]);
  lab.limitLoss(300);
  lab.report();
  lab.work();
  t.match(lab.adopt(FOLDER, 'shared'), /would end its replicas: first run `n3xctl vm update db --max-loss none`/);
  const snapshot = lab.all('replica')[0]?.id ?? '';
  lab.limitLoss(undefined);
  lab.must(lab.apply({ type: 'volumeSet', uid: lab.uid(), changes: { replicateSeconds: 60 } }));
  lab.report();
  t.equal(lab.adopt(FOLDER, 'shared'), 'ok');
  lab.lose();
  t.match(said(lab.apply({ type: 'vmUseReplica', name: 'db', snapshot, acceptLoss: true })), /others use that folder/);
});

t.test('a restore in place says that it leaves a shared folder as it is', async (t) => {
  const lab = new Lab([MEDIA]);
  lab.adopt(MEDIA);
  lab.work();
  lab.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  lab.run({ type: 'backupNow', name: 'db', target: 'vault' });
  const volumes = [{ name: 'media', sizeMib: 1, fsType: 'folder' }];
  const rest = { format: 1, cluster: 'c', atMs: 0, consistency: 'running', volumes };
  const manifest = manifestSchema.parse({ ...activeJobs(lab.state)[0]?.saved, ...rest });
  const notes = [...lab.state.hosts()]
    .slice(0, 1)
    .flatMap((host) => [...inPlaceNotes(lab.state, lab.db, manifest, host)]);
  t.same(notes, [sharedFolderText({ path: MEDIA.path })]);
});

t.test('a detached shared folder does not move either', async (t) => {
  const lab = new Lab([MEDIA]);
  lab.adopt(MEDIA);
  lab.work();
  const uid = lab.uid();
  lab.report({ phase: 'stopped', pid: undefined });
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  t.match(said(lab.apply({ type: 'volumeMove', uid, host: 'n2' })), /others on n1 use \/srv\/media too/);
});

t.test('a failover may use up its replica, once no restore waits for it', async (t) => {
  const lab = new Lab([FOLDER]);
  lab.limitLoss(300);
  lab.report();
  lab.work();
  const { id: snapshot = '', holders = [] } = lab.all('replica')[0] ?? {};
  const hostId = holders.find(({ hostId }) => hostId !== 1)?.hostId ?? 0;
  lab.lose();
  lab.must(lab.apply({ type: 'vmUseReplica', name: 'db', snapshot, acceptLoss: true }));
  const expendable = () => expendableParts(lab.state, hostId, lab.uid()).map((part) => part.snapshot);
  t.same(expendable(), []);
  lab.settle();
  t.same(expendable(), [snapshot]);
  lab.must(lab.apply({ type: 'volumeRestore', uid: lab.uid(), snapshot, as: 'copy' }));
  t.same(expendable(), []);
});
