import t from 'tap';
import { networkSpecSchema } from '../../model/network/network.ts';
import { ruleText } from '../../model/network/network-rule.ts';
import { POLICY_LANGUAGE } from '../../model/user/user.ts';
import { buildGeneration } from '../../model/vm/vm.ts';
import { underLastNames } from '../backup/stored.ts';
import { DataCluster, said } from '../snapshot/test-cluster.ts';

const RENAME = { type: 'vmRename', name: 'db', to: 'main' } as const;

t.test('snapshots, replicas, replaced volumes and backups follow', async (t) => {
  const lab = new DataCluster({ failover: 'restart', maxLossSeconds: 900 });
  lab.run({ type: 'vmSnapshot', name: 'db' });
  lab.stop();
  lab.run({ type: 'vmRestore', name: 'db', snapshot: lab.all('user')[0]?.id ?? '' });
  const { uid, volumes, allocation, assignment, replication, generation } = lab.db;
  lab.run(RENAME);
  t.match(lab.state.vm('main'), { uid, volumes, allocation, assignment, replication });
  t.equal(buildGeneration(lab.state.vm('main') ?? {}), generation + 1, 'its runner has the name');
  t.same(new Set(lab.all().map(({ vm, purpose }) => `${vm} ${purpose}`)), new Set(['main user', 'main replica']));
  t.same(
    [...lab.state.table('volume').all()].map(({ formerVm }) => formerVm),
    ['main', 'main'],
  );
  const backup = (vm: string, vmUid: string, clusterId = lab.state.cluster?.id ?? '') => ({
    id: '',
    target: 'vault',
    vm,
    vmUid,
    cluster: '',
    clusterId,
    atMs: 0,
    schedule: null,
    consistency: 'stopped',
    sizeMib: 1,
    isWhole: true,
  });
  const stored = [
    backup('db', uid),
    backup('db', 'earlier'),
    backup('db', uid, 'other'),
    backup('new', 'gone'),
    backup('old', 'gone'),
  ];
  t.same(
    underLastNames(lab.state, stored).map(({ vm }) => vm),
    ['main', 'db', 'db', 'new', 'new'],
  );
});

t.test('rules follow, and the address stays', async (t) => {
  const lab = new DataCluster();
  const rules = [
    { from: {}, to: { vm: 'web' } },
    { from: {}, to: { vm: 'site' } },
    { from: { vm: 'web' }, to: {} },
  ];
  const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.9.0.0/24' }, link: { vxlan: 'auto' }, rules });
  lab.run({ type: 'networkCreate', name: 'lan', spec });
  lab.must(lab.create('web', { source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } }));
  const before = lab.state.vm('web')?.allocation;
  lab.run({ ...RENAME, name: 'web', to: 'site' });
  t.same(lab.state.table('network').get('lan')?.spec.rules?.map(ruleText), [
    'from=any to=vm:site',
    'from=vm:site to=any',
  ]);
  t.same(lab.state.vm('site')?.allocation, before);
});

t.test('what cannot follow refuses, with a way out', async (t) => {
  const lab = new DataCluster();
  lab.run({ type: 'vmProtect', name: 'db', isOn: true });
  t.match(said(lab.apply({ ...RENAME, force: true })), 'n3xctl vm unprotect db');
  lab.run({ type: 'vmProtect', name: 'db', isOn: false });
  lab.must(lab.apply({ type: 'vmSnapshot', name: 'db', as: 'now' }));
  t.match(said(lab.apply(RENAME)), 'it is getting a snapshot (now)');
  lab.run({
    type: 'policySet',
    name: 'keep',
    text: 'forbid(principal, action, resource == Vm::"db");',
    language: POLICY_LANGUAGE,
  });
  t.match(said(lab.apply(RENAME)), /policy keep treats db and main differently.*--force/);
  const forced = { ...RENAME, force: true } as const;
  t.match(lab.apply(forced), { values: { notes: 'policy keep' } });
  t.match(said(lab.apply({ type: 'vmSnapshot', name: 'main' })), 'it is being renamed from db');
  t.match(said(lab.apply({ type: 'vmRelease', name: 'main' })), 'is being renamed');
});

t.test('disks in the directory of a VM would be lost with its name', async (t) => {
  const lab = new DataCluster({ source: { kind: 'flake', ref: 'github:me/vms', attribute: 'db' } });
  const having = (disks: number): string => {
    const { name, uid, assignment, status } = lab.db;
    const report = {
      name,
      uid,
      epoch: assignment?.epoch ?? 0,
      status: { ...status, evaluated: { vcpu: 1, memoryMib: 512, disks } },
    };
    lab.run({ type: 'vmReport', hostId: 1, reports: [report] });
    return said(lab.apply(RENAME));
  };
  t.match(having(1), 'it keeps data in its directory');
  t.equal(having(0), 'ok');
});
