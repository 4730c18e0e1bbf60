import t from 'tap';
import { type VmSpecInput, vmVolumes } from '../../model/vm/vm.ts';
import { lineOf } from '../../model/volume/volume.ts';
import { deletionsOf } from '../deletion/deletions.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import type { BackupCommand } from './commands.ts';
import { exchangeOf } from './in-place.ts';

const OF = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
const saved = (name: string, sizeMib = 100) => ({ name, sizeMib, fsType: 'ext4' as const });

class Restoring extends DataCluster {
  constructor(spec: Partial<VmSpecInput> = {}) {
    super(spec);
    this.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  }

  get job() {
    const [job] = this.state.table('backup').all();
    if (job?.replaces === undefined) throw new Error('there is no restore in place');
    return { ...job, replaces: job.replaces };
  }

  get detached() {
    return [...this.state.table('volume').all()];
  }

  ask(changes: Partial<BackupCommand<'backupRestoreInPlace'>> = {}): string {
    const volumes = [saved('data'), saved('log')];
    return said(
      this.apply({
        type: 'backupRestoreInPlace',
        name: 'db',
        on: 1,
        of: OF,
        atMs: 5,
        volumes,
        start: true,
        ...changes,
      }),
    );
  }

  fill(): void {
    for (const volume of this.detached)
      this.volumes.get(this.job.hostId)?.set(volume.uid, { ...volume, epoch: 0, usedBytes: 0 });
    this.settle();
  }

  exchange(): void {
    this.run({ type: 'backupExchange', hostId: this.job.hostId, job: this.job.name, bytes: 1 });
  }
}

t.test('a VM runs until its data is there, and gets it only once its host has confirmed the stop', async (t) => {
  const lab = new Restoring();
  lab.run({ type: 'volumeSet', uid: lab.uid(), changes: { snapshotSeconds: 3600 } });
  lab.run({ type: 'vmProtect', name: 'db', isOn: true });
  const before = lab.db;
  t.equal(lab.ask(), 'ok');
  t.match(lab.ask(), /it is being restored in place by job j\d+/);
  lab.exchange();
  t.strictSame(lab.db, before);
  lab.fill();
  lab.exchange();
  lab.exchange();
  t.strictSame([lab.db.power, lab.db.volumes], ['stopped', before.volumes]);
  lab.stop();
  lab.exchange();
  t.equal(lab.job.state, 'done');
  t.match(lab.db, { power: 'running', protected: true, restoredFrom: OF.backup });
  t.match(lab.db.volumes?.[0], { name: 'data', protection: { snapshotSeconds: 3600 }, madeFrom: { type: 'backup' } });
  t.strictSame(vmVolumes(lab.db).map(lineOf), vmVolumes(before).map(lineOf));
  t.strictSame(
    lab.detached.map(({ uid, replaced }) => [uid, replaced]),
    vmVolumes(before).map(({ uid }) => [uid, { by: 'restore', afterMs: 5 }]),
  );
});

t.test('a cancelled restore leaves nothing, and starts the VM that it has stopped', async (t) => {
  const lab = new Restoring();
  const { volumes } = lab.db;
  lab.ask();
  lab.fill();
  lab.exchange();
  lab.stop();
  t.match(said(lab.apply({ type: 'volumeAttach', name: 'db', uid: lab.detached[0]?.uid ?? '' })), /is restoring it/);
  lab.run({ type: 'backupCancel', job: lab.job.name });
  t.strictSame([lab.db.power, lab.db.volumes, lab.detached], ['running', volumes, []]);
});

t.test('volumes go by their names, and never shrink', async (t) => {
  const lab = new Restoring();
  const data = lab.uid();
  t.match(lab.ask({ volumes: [saved('other')] }), /has none of its volumes/);
  t.match(lab.ask({ volumes: [{ ...saved('log'), fsType: 'xfs' }] }), /log has ext4, but had xfs/);
  t.match(lab.ask({ volumes: [saved('log', 2000)] }), /To make room/);
  t.match(lab.ask({ volumes: [{ ...saved('log'), madeAs: 'big' }] }), /another file system label/);
  t.match(lab.ask({ on: 2 }), /it is on n1/);
  lab.ask({ volumes: [saved('log', 50), saved('former')], start: false });
  lab.fill();
  lab.stop();
  lab.exchange();
  t.strictSame([lab.uid(), lab.db.volumes?.[1]?.sizeMib, lab.db.power], [data, 100, 'stopped']);
  t.strictSame(lab.detached.map(({ name }) => name).sort(), ['former', 'log']);
});

t.test('a VM that has changed meanwhile is left alone', async (t) => {
  const lab = new Restoring();
  lab.ask();
  lab.fill();
  lab.run({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 200 });
  lab.exchange();
  t.equal(lab.db.power, 'running');
  t.match(exchangeOf(lab.state, lab.job, lab.job.replaces), /data has changed meanwhile/);
});

t.test('a VM gets its data on another host only when it cannot run on the lost one', async (t) => {
  const lab = new Restoring({ failover: 'restart' });
  lab.reach(1, false);
  t.match(lab.ask({ on: 2 }), /it may still run on n1/);
  lab.lose();
  t.match(lab.ask({ on: 2, volumes: [saved('data')] }), /log is on n1, and not in the backup/);
  t.equal(lab.ask({ on: 2 }), 'ok');
  lab.fill();
  lab.exchange();
  lab.exchange();
  t.equal(said(lab.assign('db', 2)), 'ok');
});

t.test('a host reports the missing volume of a stopped VM, and its return', async (t) => {
  const lab = new Restoring();
  const disk = new Map(lab.volumes.get(1));
  const missing = () => vmVolumes(lab.db).map((one) => one.missing === true);
  lab.stop();
  lab.volumes.get(1)?.delete(lab.uid());
  lab.settle();
  t.strictSame(missing(), [true, false]);
  lab.volumes.set(1, disk);
  lab.settle();
  t.strictSame(missing(), [false, false]);
});

t.test('the last replica of the old data stays, and no failover goes back to it', async (t) => {
  const lab = new Restoring({ failover: 'restart', maxLossSeconds: 180 });
  lab.ask();
  lab.fill();
  lab.stop();
  const old = newestReplica(lab.state, lab.db)?.snapshot.id ?? '';
  lab.apply({ type: 'backupExchange', hostId: 1, job: lab.job.name, bytes: 1 });
  t.equal(newestReplica(lab.state, lab.db), undefined);
  for (let round = 0; round < 4; round++) lab.settle(60);
  t.ok(newestReplica(lab.state, lab.db));
  t.ok(lab.state.table('snapshot').get(old));
});

t.test('it needs the right to replace the data', async (t) => {
  const command = { type: 'backupRestoreInPlace', name: 'db', on: 1, of: OF, atMs: 0, start: true } as const;
  t.match(deletionsOf(new Restoring().state, { ...command, volumes: [] })[0], { kind: 'disks', id: 'db' });
});
