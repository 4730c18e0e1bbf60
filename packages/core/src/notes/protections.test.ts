import t from 'tap';
import { activeJobs } from '../machine/backup/queue.ts';
import { sampleSpec } from '../machine/sample.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { warningsOf } from '../machine/warning/warnings.ts';
import { networkSpecSchema } from '../model/network/network.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { notesOn } from './notes.ts';
import { effectNotes, rollbackNotes } from './vm-change.ts';

const PROD = { tier: 'prod' };

function scheduled(spec: object): DataCluster {
  const cluster = new DataCluster({ labels: PROD, ...spec });
  cluster.run({ type: 'backupTargetAdd', name: 'vault', settings: { repository: '/srv/r', keyFile: '/key' } });
  const settings = { target: 'vault', select: PROD, at: ['02:30'], timeZone: 'UTC', keep: { days: 7 } };
  cluster.run({ type: 'backupScheduleAdd', name: 'nightly', settings });
  return cluster;
}

/** The codes for an update of `db`. An undefined value removes its field. */
function codesOf(cluster: DataCluster, changes: Partial<VmSpec>): string[] {
  cluster.stop();
  const before = cluster.db;
  const spec = JSON.parse(JSON.stringify({ ...before.spec, ...changes }));
  cluster.run({ type: 'vmUpdate', name: 'db', spec, rebuild: false });
  return notesOn(cluster.state, before, cluster.db)
    .map(({ code }) => code)
    .filter((code) => code !== 'NotMounted');
}

t.test('an update names each protection that it ends, and no other', async (t) => {
  const limited = { failover: 'restart', maxLossSeconds: 900 };
  for (const [spec, changes, codes] of [
    [{}, { labels: { owner: 'shop' } }, ['BackupsEnd', 'ListReplaced']],
    [{}, { labels: { ...PROD, owner: 'shop' } }, []],
    [limited, { maxLossSeconds: undefined }, ['ReplicasEnd', 'FailoverEnds']],
    [limited, { maxLossSeconds: 600 }, []],
    [{ failover: 'restart' }, { failover: 'stay' }, ['FailoverEnds', 'DrainsSkip']],
    [{ failover: 'restart' }, { failover: 'off' }, ['FailoverEnds']],
    [{}, { failover: 'restart' }, ['RunsUnderLease']],
    [{ failover: 'stay' }, { disposable: true }, ['DataDisposable']],
  ] as const) {
    t.same(codesOf(scheduled(spec), changes), codes, JSON.stringify(changes));
  }
});

t.test('a set gets the notes of its members', async (t) => {
  const cluster = scheduled({});
  const template = sampleSpec({ labels: PROD });
  cluster.run({
    type: 'vmSetCreate',
    name: 'kv',
    uid: 'kv',
    template,
    replicas: 2,
    maxUnavailable: 1,
    onFailure: 'pause',
  });
  cluster.run({ type: 'vmSetStep', name: 'kv', uid: 'kv', step: { type: 'create', ordinal: 1 } });
  const before = cluster.state.table('vmset').get('kv');
  cluster.run({ type: 'vmSetUpdate', name: 'kv', template: sampleSpec(), rebuild: false });
  const after = cluster.state.table('vmset').get('kv');
  t.same(after && notesOn(cluster.state, before, after), [
    { code: 'BackupsEnd', message: 'schedule nightly no longer backs up kv: for that, it needs tier=prod' },
  ]);
});

t.test('a VM that leaves its last rule for the outside has no limit any more', async (t) => {
  const cluster = new DataCluster();
  const rules = [{ from: { labels: PROD }, to: {}, outside: 'none' }];
  cluster.run({
    type: 'networkCreate',
    name: 'lan',
    spec: networkSpecSchema.parse({ ipv4: { subnet: '10.7.0.0/24' }, link: { vxlan: 7 }, rules }),
  });
  const source = { kind: 'inline' as const, interfaces: [{ type: 'tap' as const, network: 'lan' }] };
  cluster.create('web', { source, labels: PROD });
  const web = cluster.state.vm('web');
  const [note] = web ? notesOn(cluster.state, web, { ...web, spec: sampleSpec({ source }) }) : [];
  t.match(note, { code: 'RulesEnd', message: /label:tier=prod do not apply to web, so nothing limits/ });
  cluster.run({ type: 'vmUpdate', name: 'web', spec: sampleSpec({ labels: PROD }), rebuild: false });
  const [left] = web ? notesOn(cluster.state, web, cluster.state.vm('web') ?? web) : [];
  t.match(left, { code: 'RulesEnd', message: /^web leaves network lan, whose rules limited/ });
});

t.test('a rollback keeps the protections of today, and names the probes that go back', async (t) => {
  const cluster = scheduled({ labels: {}, failover: 'restart' });
  const first = cluster.db.spec;
  const later = { labels: PROD, maxLossSeconds: 900, priority: -1 };
  codesOf(cluster, { vcpu: 2 });
  codesOf(cluster, { ...later, readiness: { type: 'process' } });
  const before = cluster.db;
  cluster.run({ type: 'vmRollback', name: 'db', to: 1 });
  t.strictSame(cluster.db.spec, { ...first, ...later });
  t.strictSame(rollbackNotes(cluster.state, before), [
    { code: 'SettingsRolledBack', message: 'these settings roll back too: readiness' },
  ]);
});

t.test('a schedule names the VMs that it drops, and they get a warning for a week', async (t) => {
  const cluster = scheduled({});
  const { state } = cluster;
  cluster.settle(60);
  cluster.run({ type: 'backupDue', hostId: 1, name: 'db', schedule: 'nightly', slotMs: cluster.wallMs });
  const made = { id: 'a'.repeat(64), atMs: cluster.wallMs, isBase: false };
  const job = activeJobs(state)[0]?.name ?? '';
  cluster.run({ type: 'backupEnd', hostId: 1, job, ok: true, message: '', bytes: 0, made });
  const warns = (days: number) =>
    warningsOf(state, cluster.wallMs + days * 86_400_000).some(({ code }) => code === 'BackupsEnded');
  t.notOk(warns(0));
  const before = state.table('backupschedule').get('nightly');
  cluster.run({ type: 'backupScheduleSet', name: 'nightly', changes: { select: { tier: 'gold' } } });
  const after = state.table('backupschedule').get('nightly');
  t.strictSame(after && notesOn(state, before, after)[0], {
    code: 'BackupsEnd',
    message: 'the schedule no longer backs up db',
  });
  t.strictSame([warns(0), warns(8)], [true, false]);
});

t.test('volumes that end the failover of a running VM get one note, with the way out', async (t) => {
  const cluster = new DataCluster({ disposable: true });
  const before = cluster.db;
  const spec = { ...before.spec, disposable: false, failover: 'restart' } as const;
  const notes = notesOn(cluster.state, before, { ...before, spec }).filter(({ code }) => code.startsWith('Failover'));
  t.match(notes, [{ code: 'FailoverDefaultEnds', message: /volumes are only there.*vm update db --max-loss 15m/ }]);
  t.equal(notes.length, 1);
});

t.test('a dry run names the cause of a restart in the words of the manual', async (t) => {
  const { db } = new DataCluster({ source: { kind: 'inline' } });
  const forwards = [{ guestPort: 80 }];
  const spec = sampleSpec({ ...db.spec, source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } });
  t.match(effectNotes(db, { ...db, spec }), [{ message: /because of (networks, )?ports(, networks)?$/ }]);
});

t.test('a dry run says whether a guest with --switch will restart', async (t) => {
  const { db } = new DataCluster({ source: { kind: 'inline' } });
  const running = { ...db, hardware: 3, status: { ...db.status, phase: 'running' as const, failedUnits: [] } };
  const said = (changes: object, before: typeof db = running) =>
    effectNotes(before, { ...before, spec: sampleSpec({ ...db.spec, switch: true, ...changes }) }, true)
      .map(({ code, message }) => `${code}: ${message}`)
      .join();
  const source = (fields: object) => ({ source: { ...db.spec.source, ...fields } });
  const modules = [{ kind: 'text', name: 'web', text: '{ }' }];
  t.match(said(source({ modules })), /^GuestSwitches: rebuilds and switches in place, /);
  t.equal(said({ ...source({ modules }), memoryMib: 777 }), 'GuestRestarts: rebuilds and restarts, because of memory');
  t.match(said(source({ nixpkgs: 'github:NixOS/nixpkgs' })), /^GuestRestarts: .* unless the other nixpkgs/);
  t.match(said({}, { ...running, hardware: 1 }), /^GuestRestarts: .* no port for a guest agent/);
  const { failedUnits: _, ...older } = running.status;
  t.match(said({}, { ...running, status: older }), /^GuestRestarts: .* its present build cannot switch$/);
});
