import t from 'tap';
import { vmSchema } from '../../model/vm/vm.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';
import type { VmReport } from '../vm/commands.ts';

const volume = { name: 'extra', sizeMib: 8, fsType: 'ext4' } as const;

function report(lab: DataCluster, currentRunner: string, gate?: VmReport['gate']): void {
  const { name, uid, assignment, generation: observedGeneration } = lab.db;
  const status = {
    ...lab.db.status,
    phase: 'running',
    pid: 7,
    bootedRunner: '/old',
    currentRunner,
    observedGeneration,
  } as const;
  lab.run({
    type: 'vmReport',
    hostId: 1,
    reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status, ...(gate && { gate }) }],
  });
}

t.test('a running VM keeps its process and its failover, and its history gets the new runner', async (t) => {
  const lab = new DataCluster({ source: { kind: 'inline' } });
  report(lab, '/old');
  for (const name of ['one', 'two']) lab.run({ type: 'volumeCreate', name: 'db', volume: { ...volume, name } });
  t.match(lab.db, {
    spec: { failover: 'restart' },
    revision: { live: { runner: '/old', volumes: [lab.uid(0), lab.uid(1)] } },
  });
  lab.run({ type: 'vmSnapshot', name: 'db' });
  t.match(lab.actions, [{ type: 'take', late: [lab.uid(0), lab.uid(1)] }]);
  report(lab, '/new', { generation: lab.db.generation, outcome: 'ready', message: '' });
  t.match(lab.db.revision, { state: 'ready', runner: '/new' });
  lab.run({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, vcpu: 2 }, rebuild: false });
  t.equal(lab.db.revision?.live, undefined, 'an update restarts it');
  const create = { type: 'volumeCreate', name: 'db', volume } as const;
  t.match(said(lab.apply(create)), 'VM db is restarting: try again when the restart is over');
  report(lab, '/old', { generation: lab.db.generation, outcome: 'ready', message: '' });
  t.match(lab.apply(create), { ok: true, changed: true }, 'which then works');
});

t.test('a volume without a VM is created once, counts, and can be attached', async (t) => {
  const lab = new DataCluster();
  const create = { type: 'volumeCreateDetached', ...volume, host: 'n1' } as const;
  t.match(said(lab.apply({ ...create, sizeMib: 900 })), 'n1 has 800M free');
  lab.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 210 } } });
  lab.run(create);
  t.match(lab.apply(create), { ok: true, changed: false });
  t.match(said(lab.apply({ ...create, sizeMib: 9 })), 'has that name');
  t.match(said(lab.apply({ ...create, name: 'more' })), '210M of disk at most');
  const [{ uid = '', origin = undefined } = {}] = lab.state.table('volume').all();
  t.same([origin, lab.volumes.get(1)?.has(uid)], [undefined, true]);
  lab.stop();
  lab.run({ type: 'volumeAttach', name: 'db', uid });
  t.ok(vmSchema.safeParse(lab.db).success);
});

t.test('a rollback to a snapshot that lacks an older volume names the volumes that can go back', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'volumeSnapshot', uid: lab.uid(), as: 'first' });
  lab.stop();
  lab.run({ type: 'volumeCreate', name: 'db', volume });
  const refusal = said(lab.apply({ type: 'vmRestore', name: 'db', snapshot: lab.all('user')[0]?.id ?? '' }));
  t.match(refusal, /does not have volume log .*restore VM\/VOLUME first.. It has db\/data$/);
});
