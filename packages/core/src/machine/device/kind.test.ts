import t from 'tap';
import { hideNames } from '../../access/hidden-names.ts';
import { deviceBlocker, deviceReleases } from '../../host/vm/devices.ts';
import type { ObservedVm } from '../../ports/driver.ts';
import { schedule } from '../../scheduler/schedule.ts';
import { planRestore, testSpec } from '../backup/draft.ts';
import { baseOf } from '../collection/members.ts';
import type { CommandResult } from '../command-result.ts';
import { checkInvariants } from '../invariants.ts';
import type { ClusterState } from '../state/state.ts';
import { warningsOf } from '../warning/warnings.ts';
import { card, DeviceCluster, using } from './test-cluster.ts';

const said = (result: CommandResult): string => (result.ok ? 'ok' : result.error.message);
const FILMS = { shares: [{ name: 'films', mountPoint: '/media' }] };

/** What n1 releases while `a` has a process of this generation, or none. */
function releases({ state }: DeviceCluster, startedGeneration?: number) {
  const managed = {
    uid: 'uid-a',
    epoch: 1,
    builtGeneration: 1,
    restarts: 0,
    startedGeneration: startedGeneration ?? 1,
  };
  const observed: ObservedVm[] = [
    { name: 'a', ready: true, managed, ...(startedGeneration && { process: { pid: 1, startedAtMs: 0 } }) },
  ];
  return deviceReleases({ state, hostId: 1, observed, inFlight: new Map(), backoff: { stale: () => false } });
}

function placed({ state }: DeviceCluster) {
  return { name: 'a', uid: 'uid-a', hostId: 1, epoch: state.vm('a')?.assignment?.epoch ?? 0 };
}

t.test('a second VM names the holder, and gets the device when that is gone', async (t) => {
  const lab = new DeviceCluster();
  lab.create('b', using());
  t.match(schedule(lab.state, 1), [
    { message: /^n1 has device gpu in use by a; n2 has no device gpu.*take the device/ },
  ]);
  t.match(
    hideNames(said(lab.assign('b')), () => false),
    'in use by (hidden)',
  );
  lab.apply({ type: 'vmDelete', name: 'a' });
  t.match(said(lab.assign('b')), 'in use by a');
  lab.apply({ type: 'vmRemoved', ...placed(lab) });
  t.match(schedule(lab.state, 1), [{ type: 'vmAssign', hostId: 1 }]);
});

t.test('a folder has many users, and a move claims a device on both hosts', async (t) => {
  const lab = new DeviceCluster();
  for (const name of ['c', 'd']) t.same([lab.create(name, using(FILMS)), lab.assign(name)].map(said), ['ok', 'ok']);
  const move = () => said(lab.apply({ type: 'vmMove', ...placed(lab), cause: 'migrate', targetId: 2 }));
  t.match(move(), 'has no device gpu');
  lab.map('gpu', card('n2'));
  t.equal(move(), 'ok');
  lab.create('b', using());
  for (const hostId of [1, 2]) t.match(said(lab.assign('b', hostId)), 'in use by a');
  t.same(checkInvariants(lab.state), []);
});

t.test('an update keeps the claim while the old process lives, and for a rollback', async (t) => {
  const lab = new DeviceCluster();
  lab.create('b', using());
  lab.update('a', {});
  t.match(said(lab.assign('b')), 'still in use by a');
  t.match(said(lab.apply({ type: 'deviceDelete', name: 'gpu' })), 'wait until that host has released it');
  t.match(said(lab.apply({ type: 'vmRename', name: 'a', to: 'c' })), 'still giving the device gpu back');
  t.same(releases(lab, 2), []);
  lab.apply({ type: 'vmSetPower', name: 'a', power: 'stopped' });
  t.same(releases(lab, 1), []);
  for (const command of releases(lab, 2)) lab.apply(command);
  t.equal(said(lab.assign('b')), 'ok');
});

t.test('a guest that has kept its runner through two updates never had the device between them', async (t) => {
  const lab = new DeviceCluster();
  lab.update('a', {});
  lab.apply({ type: 'vmSetPower', name: 'a', power: 'stopped' });
  const managed = { uid: 'uid-a', epoch: 1, builtGeneration: 2, restarts: 0, startedGeneration: 1 };
  const guest = { name: 'a', ready: true, managed, process: { pid: 1, startedAtMs: 0 }, bootedRunner: 'first' };
  const released = (currentRunner: string) => {
    const observed = [{ ...guest, currentRunner }];
    const turn = { state: lab.state, hostId: 1, observed, inFlight: new Map(), backoff: { stale: () => false } };
    return deviceReleases(turn).map(({ name }) => name);
  };
  t.same(released('second'), []);
  t.same(released('first'), ['gpu']);
});

t.test('after a failover, only the frozen VM can have its device', async (t) => {
  const lab = new DeviceCluster();
  lab.create('b', using());
  t.equal(said(lab.apply({ type: 'vmFailover', ...placed(lab), term: 1 })), 'ok');
  t.match(said(lab.assign('b')), 'still in use by a');
  t.same([releases(lab, 1).length, releases(lab).length], [0, 1]);
  t.equal(said(lab.assign('a')), 'ok');
  t.same(lab.state.table('device').get('gpu')?.formerClaims, []);
});

t.test('one apply hands a device on, and the host holds the second VM back', async (t) => {
  const lab = new DeviceCluster();
  lab.create('b', using({}));
  lab.assign('b');
  t.match(said(lab.update('b', { devices: ['gpu'] })), 'VM b is on n1, which has device gpu in use by a');
  const items = Object.entries({ a: using({}), b: using() }).map(([name, spec]) => ({
    kind: 'vm' as const,
    name,
    owns: true,
    steps: [{ type: 'vmUpdate' as const, name, spec, rebuild: false }],
  }));
  lab.apply({ type: 'collectionApply', name: 'all', request: 1, base: baseOf(lab.state, 'all', items), items });
  const blockers = () => [...lab.state.vms()].flatMap((vm) => deviceBlocker(lab.state, vm, 1)?.message ?? []);
  t.same(blockers(), ['device gpu is still in use by a']);
  for (const command of releases(lab)) lab.apply(command);
  t.same(blockers(), []);
});

t.test('wrong mappings, grants and specs are refused', async (t) => {
  const lab = new DeviceCluster();
  const stick = { type: 'usb', host: 'n1', id: '10c4:ea60' } as const;
  lab.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  for (const [result, words] of [
    [lab.map('other', card()), 'device gpu maps PCI 0000:01:00.0 (10de:2504) already'],
    [lab.map('inner', { type: 'folder', host: 'n1', path: '/srv/films/new' }), 'overlaps'],
    [lab.map('beside', { type: 'folder', host: 'n1', path: '/srv/films2' }), /^ok/],
    [lab.map('one', { ...stick, serial: '1' }), /^ok/],
    [lab.map('two', { ...stick, serial: '2' }), /^ok/],
    [lab.map('three', { ...stick, port: '1-2' }), 'overlaps'],
    [lab.map('films', card('n2')), 'has the type folder'],
    [lab.map('gpu', card('n1', 2)), 'add --replace'],
    [lab.map('gpu', card('n1', 2), true), 'vm stop a'],
    [lab.apply({ type: 'deviceDelete', name: 'gpu' }), 'vm update a --remove-device gpu'],
    [lab.apply({ type: 'deviceGrant', name: 'gpu', add: [], remove: ['default'] }), 'in use by a'],
    [lab.create('shop.b', using()), 'not granted to project shop'],
    [lab.create('b', using({ devices: ['films'] })), 'use --share films:'],
    [lab.create('b', using({ devices: ['tpu'] })), 'does not exist'],
    [lab.apply({ type: 'vmRelease', name: 'a' }), '--device none'],
    [lab.apply({ type: 'deviceGrant', name: 'gpu', add: ['shop'], remove: [] }), /^ok/],
    [lab.apply({ type: 'projectDelete', name: 'shop' }), /^ok/],
  ] as const)
    t.match(said(result), words);
  t.same(lab.state.table('device').get('gpu')?.projects, ['default']);
  t.throws(() => using({ ...FILMS, hypervisor: 'firecracker' }), /only to qemu/);
});

t.test('a restore leaves out what it cannot keep, and a test gets no device', async (t) => {
  const { state } = new DeviceCluster();
  const spec = using({ devices: ['gpu', 'tpu'], ...FILMS });
  const isFormed = (one: ClusterState): one is Parameters<typeof planRestore>[0] => one.cluster !== undefined;
  t.match(isFormed(state) && planRestore(state, spec, { name: 'b' }, 0), {
    host: { name: 'n1' },
    mayStart: false,
    spec: { source: { ...FILMS, devices: undefined } },
    leftOut: [{ message: /tpu does not exist; n1 has device gpu in use by a.*--device gpu --device tpu/ }],
  });
  t.same(testSpec(spec)?.source, using({}).source);
});

t.test('a VM that runs without a device after a rollback has a warning until its next update', async (t) => {
  const lab = new DeviceCluster();
  const warningsAfter = (outcome?: 'ready' | 'failed') => {
    const vm = lab.state.vm('a');
    if (vm === undefined) throw new Error('a is gone');
    const { generation } = vm;
    const { hostId, ...ids } = placed(lab);
    const status = { ...vm.status, phase: 'running', reason: '', observedGeneration: generation } as const;
    const gate = outcome && { gate: { generation, outcome, message: 'n1 has no folder' } };
    lab.apply({ type: 'vmReport', hostId, reports: [{ ...ids, status, ...gate }] });
    return warningsOf(lab.state, 0).filter(({ code }) => code === 'DeviceMissing');
  };
  t.same(warningsAfter(), []);
  lab.update('a', { devices: ['gpu'], ...FILMS });
  warningsAfter('failed');
  t.match(warningsAfter('ready'), [{ name: 'a', message: /^it runs without films, .*--rebuild.*n1 has no folder$/ }]);
  lab.apply({ type: 'vmUpdate', name: 'a', spec: using(), rebuild: true });
  t.same(warningsAfter('ready'), []);
  lab.update('a', { devices: ['gpu'], ...FILMS });
  warningsAfter('ready');
  lab.apply({ type: 'vmRollback', name: 'a' });
  t.same(warningsAfter('ready'), [], 'the user has asked for this rollback');
});
