import t from 'tap';
import { CLONE_SETTING } from '../../guest/clone-key.ts';
import { writeFlake } from '../../guest/flake-writer.ts';
import { SETTINGS_DISK } from '../../guest/settings.ts';
import { driverVm } from '../../host/vm/want.ts';
import { DeviceCluster, using } from '../device/test-cluster.ts';
import { originProblem } from '../snapshot/find.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const CLONE = { type: 'vmClone', name: 'db', to: 'copy', uid: 'uid-copy', power: 'running' } as const;

t.test('a clone gets the data on any host, a new identity, and leaves no snapshot', async (t) => {
  const source = {
    kind: 'inline' as const,
    volumes: [{ name: 'data', sizeMib: 100 }],
    interfaces: [{ type: 'user' as const, mac: '52:54:00:00:00:01' }],
    forwards: [{ hostPort: 8080, guestPort: 80 }],
  };
  const lab = new DataCluster({ source }, { backend: 'ext4', snapshots: 'copy', changes: false });
  lab.run({ type: 'volumeGrow', uid: lab.uid(), sizeMib: 150 });
  t.match(lab.apply({ ...CLONE, host: 'n2' }), {
    values: { notes: 'left out: the MAC 52:54:00:00:00:01; the host port 8080' },
  });
  t.match(said(lab.apply({ type: 'vmDelete', name: 'db' })), 'is being cloned');
  lab.settle();
  const copy = lab.state.vm('copy');
  t.match(copy?.volumes, [{ sizeMib: 150, place: { host: 'n2' }, madeFrom: { type: 'clone', name: 'db' } }]);
  for (const key of ['cid', 'macs', 'hostPorts', 'machineId'] as const)
    t.notSame(copy?.allocation[key], lab.db.allocation[key]);
  t.same(lab.all(), []);
});

t.test('a clone from a snapshot lacks newer volumes, and needs all older ones', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db', as: 'all' });
  lab.run({ type: 'volumeSnapshot', uid: lab.uid(), as: 'one' });
  lab.stop();
  lab.run({ type: 'volumeCreate', name: 'db', volume: { name: 'late', sizeMib: 8, fsType: 'ext4' } });
  const from = (name: string) =>
    lab.apply({ ...CLONE, snapshot: lab.all().find((one) => one.name === name)?.id ?? '' });
  t.match(said(from('one')), 'snapshot one lacks its volume log');
  t.match(from('all'), { values: { notes: 'the volume late, which is newer' } });
  lab.settle();
  t.same(
    lab.state.vm('copy')?.volumes?.map(({ madeFrom }) => madeFrom?.name),
    ['all', 'all'],
  );
  t.equal(lab.all().length, 2);
});

t.test('a refusal leaves nothing, and a failed copy says what to do', async (t) => {
  const lab = new DataCluster();
  t.match(said(lab.apply({ ...CLONE, to: 'db' })), 'there is a VM db');
  t.match(said(lab.apply({ ...CLONE, to: 'shop.db' })), 'not in the project');
  lab.pool(1, { sizeMib: 300 });
  t.match(said(lab.apply({ ...CLONE, host: 'n1' })), 'n1 has 100M free');
  lab.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 399 } } });
  t.match(said(lab.apply(CLONE)), 'may have 399M of disk at most');
  t.same([lab.state.vmCount, lab.all()], [1, []]);
  lab.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 400 } } });
  lab.must(lab.apply(CLONE));
  lab.run({ type: 'snapshotFailed', hostId: 1, id: lab.all()[0]?.id ?? '', failure: 'full' });
  const { volumes = [], assignment } = lab.state.vm('copy') ?? {};
  t.match(originProblem(lab.state, volumes[0] ?? {}), 'could not be copied (full): delete this clone');
  lab.run({ type: 'vmDelete', name: 'copy', keepVolumes: true });
  lab.run({ type: 'vmRemoved', name: 'copy', uid: CLONE.uid, hostId: 2, epoch: assignment?.epoch ?? 0 });
  t.same([lab.state.table('volume').size, lab.all()], [0, []]);
});

t.test('the source keeps its volumes until they are copied, and the clone then outlives it', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.stop();
  lab.must(lab.apply({ ...CLONE, host: 'n2' }));
  for (const command of [
    { type: 'volumeDetach', uid: lab.uid() },
    { type: 'volumeRecreate', name: 'db' },
    { type: 'vmRestore', name: 'db', snapshot: lab.all('user')[0]?.id ?? '' },
  ] as const) {
    t.match(said(lab.apply(command)), 'is being cloned', command.type);
  }
  lab.idle.add(2);
  lab.settle();
  lab.run({ type: 'vmDelete', name: 'db' });
  lab.run({ type: 'vmRemoved', name: 'db', uid: lab.db.uid, hostId: 1, epoch: lab.db.assignment?.epoch ?? 0 });
  lab.idle.clear();
  lab.settle();
  t.same(
    lab.state.vm('copy')?.volumes?.map(({ madeFrom }) => madeFrom?.name),
    ['db', 'db'],
  );
});

t.test('a note says that a shared folder is not copied', async (t) => {
  const lab = new DeviceCluster();
  lab.create('db', using({ shares: [{ name: 'films', mountPoint: '/media' }] }));
  t.match(lab.apply(CLONE), { values: { notes: 'the folder films is not copied' } });
});

t.test('only the guest of a clone is told to replace its ssh host keys', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmClone', name: 'db', to: 'copy', uid: 'copy', power: 'stopped' });
  const isTold = (name: string) => {
    const vm = driverVm(lab.state.vm(name) ?? lab.db, 1);
    const { files } = writeFlake({ ...vm, system: 'x86_64-linux', nixpkgs: 'path:/a', microvm: 'path:/b' });
    return files[SETTINGS_DISK]?.includes(`\n${CLONE_SETTING} `);
  };
  t.same(['db', 'copy'].map(isTold), [false, true]);
});
