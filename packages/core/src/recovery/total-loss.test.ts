import * as fc from 'fast-check';
import t from 'tap';
import { planSets } from '../control/vm-sets.ts';
import { applyConfState } from '../machine/apply.ts';
import { activeJobs } from '../machine/backup/queue.ts';
import { checkInvariants } from '../machine/invariants.ts';
import { arbitraryMirrorHistory } from '../machine/mirror/test-arbitrary.ts';
import { SampleCluster, sampleFacts, sampleSettings, sampleSpec } from '../machine/sample.ts';
import { arbitraryDataHistory } from '../machine/snapshot/test-arbitrary.ts';
import { DataCluster, said, XFS } from '../machine/snapshot/test-cluster.ts';
import { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { arbitraryStep } from '../machine/test-arbitrary.ts';
import { arbitraryPlacesHistory } from '../machine/test-arbitrary-places.ts';
import { vmVolumes } from '../model/vm/vm.ts';
import { explainUnplaceable } from '../scheduler/feasible.ts';
import { renew, type TotalLoss } from './renew.ts';

const SOURCE = {
  stored: [],
  settings: { repository: '/mnt/r', keyFile: '/etc/n3x/key' },
  recipient: `age1${'q'.repeat(58)}`,
};
const SAVED = ['data', 'log'].map((name) => ({ name, sizeMib: 100, fsType: 'ext4' as const }));

function lose(state: ClusterState, name: string, loss: Partial<TotalLoss> = {}, pool = 'default') {
  const settings = sampleSettings({ pools: [{ name: pool, path: '/pool', reserveMib: 0 }] });
  const facts = sampleFacts({ pools: [{ name: pool, sizeMib: 1000, can: XFS }] });
  return renew(state, {
    clusterId: 'fe'.repeat(16),
    cause: 'restored',
    atMs: 5,
    lastIndex: state.index,
    term: 9,
    successor: { type: 'new', host: { name, uid: 'new', peerId: 'new', addresses: [], settings, facts } },
    totalLoss: { source: SOURCE, state: 'a', keepsPlace: false, isAlone: true, ...loss },
  });
}

/** `db` is protected, pinned, and in its backup. The two members of `kv` keep apart. The quota is used up. */
function lab(): DataCluster {
  const cluster = new DataCluster({ placement: { host: 'n1' } });
  const source = { kind: 'inline' as const, volumes: [{ name: 'data', sizeMib: 10 }] };
  const template = sampleSpec({ source, labels: { app: 'kv' }, placement: { apart: ['app=kv'] } });
  cluster.run({
    type: 'vmSetCreate',
    name: 'kv',
    uid: 's',
    template,
    replicas: 2,
    maxUnavailable: 1,
    onFailure: 'pause',
  });
  for (const one of planSets(cluster.state)) if (one.type === 'command') cluster.must(cluster.apply(one.command));
  cluster.must(cluster.assign('kv-0', 2));
  cluster.must(cluster.assign('kv-1', 3));
  cluster.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  cluster.run({ type: 'vmSnapshot', name: 'db', as: 'old' });
  cluster.run({ type: 'vmProtect', name: 'db', isOn: true });
  cluster.run({ type: 'backupNow', name: 'db', target: 'vault' });
  cluster.run({ type: 'projectSet', name: 'default', quotas: { diskMib: { maximum: 220 } } });
  return cluster;
}

t.test('VMs wait for their data, and lose only what one host cannot keep', async (t) => {
  const cluster = lab();
  const { state } = cluster;
  const { notes, hostId } = lose(state, 'spare', {}, 'tank');
  t.strictSame(checkInvariants(state), []);
  t.strictSame([state.hostCount, activeJobs(state), planSets(state)], [1, [], []]);
  t.strictSame(state.table('backuptarget').get('vault')?.settings, { repository: '/mnt/r', keyFile: '/key' });
  for (const told of [/hosts n1, n2, n3 /, /snapshots of db/, /update db --host n1/, /update kv --apart app=kv/])
    t.equal(notes.filter((note) => told.test(note)).length, 1, String(told));
  t.equal(state.table('vmset').get('kv')?.revisions[0]?.template.placement.apart, undefined);
  t.match(cluster.db, { power: 'running', protected: true, assignment: null });
  t.notOk(cluster.assign('db', hostId).ok, 'it cannot start without its data');

  const of = { target: 'vault', backup: 'a'.repeat(64), vm: 'db' };
  cluster.run({ type: 'backupRestoreInPlace', name: 'db', on: hostId, of, atMs: 1, volumes: SAVED, start: true });
  const tx = new Transaction(state, state.index, 5);
  for (const { origin: _, ...filled } of [...state.table('volume').all()]) tx.put(filled);
  tx.finish();
  const job = activeJobs(state)[0]?.name ?? '';
  for (const _ of ['stop', 'exchange']) cluster.run({ type: 'backupExchange', hostId, job, bytes: 1 });
  t.equal(said(cluster.assign('db', hostId)), 'ok');
  t.strictSame([state.table('volume').size, vmVolumes(cluster.db).map(({ pool }) => pool)], [0, ['tank', 'tank']]);
});

t.test('a VM knows its last backup, says what it waits for, and asks for no choice between lost disks', async (t) => {
  const { state, db } = lab();
  state.put({ ...db, foundVolumes: { host: 'n1', volumes: [] } });
  const about = {
    target: '',
    vm: 'db',
    vmUid: db.uid,
    cluster: '',
    clusterId: state.cluster?.id ?? '',
    schedule: null,
  };
  const stored = [{ ...about, id: 'b'.repeat(64), atMs: 3, consistency: '', sizeMib: 1, isWhole: true }];
  lose(state, 'n1', { source: { ...SOURCE, stored } });
  const back = state.vm('db') ?? db;
  t.same([back.backups?.good, back.foundVolumes], [[{ target: 'vault', id: 'b'.repeat(64), atMs: 3 }], undefined]);
  t.match(explainUnplaceable(back, state.hosts(), state.indexes)?.message, /lost with the former n1\. .*list db/);
});

t.test('a VM without a backup can give its data up', async (t) => {
  const cluster = new DataCluster();
  const { hostId } = lose(cluster.state, 'n1');
  cluster.run({ type: 'volumeRecreate', name: 'db' });
  t.equal(said(cluster.assign('db', hostId)), 'ok');
});

t.test('the spare overcommits like any new host, and no VM with its own disks starts without them', async (t) => {
  const cluster = new DataCluster();
  cluster.run({ type: 'clusterSet', settings: { vcpuOvercommit: 4 } });
  cluster.create('own', { source: { kind: 'flake', ref: 'github:a/b', attribute: 'own' } });
  cluster.must(cluster.assign('own', 2));
  const { hostId, notes } = lose(cluster.state, 'spare');
  t.equal(cluster.state.host(hostId)?.vcpuOvercommit, 4);
  t.match(cluster.state.vm('own'), { power: 'stopped', status: { phase: 'lost' } });
  t.match(notes.join(), /the Nix code of own declares/);
});

t.test('no rule is lost while more hosts may join, and a host with its disks keeps its VMs', async (t) => {
  const { state, db } = lab();
  const specs = () => [...state.vms()].map(({ spec }) => spec);
  const before = specs();
  lose(state, 'n1', { keepsPlace: true, isAlone: false });
  t.strictSame([specs(), checkInvariants(state)], [before, []]);
  t.strictSame(state.vm('db')?.assignment, db.assignment);
  t.equal(state.vm('db')?.volumes?.[0]?.origin, undefined);
  t.equal(state.vm('kv-0')?.volumes?.[0]?.origin?.type, 'outside');
});

const arbitraryHistory = fc.array(arbitraryStep, { minLength: 60, maxLength: 150 }).map((steps) => () => {
  const cluster = new SampleCluster();
  for (const step of steps) {
    if (step.type === 'conf') applyConfState(cluster.state, cluster.state.index + 1, step.confState);
    else cluster.apply(step.make(cluster.state));
  }
  return cluster;
});

t.test('every state survives the loss of its hosts', async () => {
  const histories = fc.oneof(arbitraryHistory, arbitraryDataHistory, arbitraryMirrorHistory, arbitraryPlacesHistory);
  await fc.assert(
    fc.property(histories, fc.boolean(), (play, keepsPlace) => {
      const { meta, records } = lose(play().state, 'n1', { keepsPlace });
      const state = ClusterState.fromRecords(meta.index, records);
      const found = checkInvariants(state);
      if (found.length > 0) throw new Error(found.join('\n'));
      return state.hostCount === 1;
    }),
    { endOnFailure: true },
  );
});

t.test('a target keeps its files, and takes a given login only for another server', async (t) => {
  const own = { repository: 'sftp:me@nas:/r', keyFile: '/run/key', sshKeyFile: '/run/ssh' };
  const given = { keyFile: '/mnt/usb/key', sshKeyFile: '/mnt/usb/ssh', knownHostsFile: '/mnt/usb/known' };
  const adopted = (repository: string) => {
    const cluster = new DataCluster();
    cluster.run({ type: 'backupTargetAdd', name: 'vault', settings: own });
    lose(cluster.state, 'spare', { source: { ...SOURCE, settings: { ...given, repository } } });
    return cluster.state.table('backuptarget').get('vault')?.settings;
  };
  t.strictSame(adopted(own.repository), own);
  t.strictSame(adopted('sftp:me@nas:/moved'), { ...own, repository: 'sftp:me@nas:/moved' });
  t.strictSame(adopted('sftp:me@friend:/r'), { ...given, repository: 'sftp:me@friend:/r', keyFile: own.keyFile });
});
