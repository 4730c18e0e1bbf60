import { deepStrictEqual } from 'node:assert';
import * as fc from 'fast-check';
import t from 'tap';
import { assert } from '../../base/assert.ts';
import { secretBlocker } from '../../host/vm/secret-blocker.ts';
import { departureNotes } from '../../notes/host.ts';
import { applyConfState } from '../apply.ts';
import { checkInvariants } from '../invariants.ts';
import { SampleCluster, sampleSpec } from '../sample.ts';
import {
  arbitrarySecretCommand,
  sampleCarry,
  sampleRecipient,
  sampleSecret,
  sampleWraps,
} from '../test-arbitrary-secrets.ts';
import { isConfined } from '../user/guarded.ts';
import { warningsOf } from '../warning/warnings.ts';
import { isCarried, mayCarry, sourcesToRead } from './carried.ts';
import { neededKeys, secretsToRewrap } from './readers.ts';
import { secretUses } from './uses.ts';

function there<T>(value: T | undefined): T {
  assert(value !== undefined, 'it exists');
  return value;
}

/** The servers 1 and 2, the agents 3 and 4, and the secret `pw`. */
function lab() {
  const cluster = new SampleCluster();
  const { state } = cluster;
  cluster.join('n2');
  for (const name of ['n3', 'n4']) cluster.join(name, { settings: { role: 'agent' } });
  applyConfState(state, state.index + 1, {
    voters: [1, 2],
    learners: [3, 4],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  });
  for (const hostId of [1, 2, 3, 4])
    cluster.apply({ type: 'hostSealKeys', hostId, sealKeys: [sampleRecipient(hostId)] });
  cluster.apply({ type: 'projectCreate', name: 'shop', quotas: {} });
  cluster.apply(sampleSecret(state, 'pw'));
  const work = () => secretsToRewrap(state, 1, secretUses(state));
  const settle = () =>
    cluster.apply({
      type: 'secretWrap',
      secrets: work().map(({ secret: { name, valueIndex }, missing }) => ({
        name,
        valueIndex,
        wraps: missing.map((one) => ({ ...one, key: 'k' })),
      })),
    });
  const pw = () => there(state.table('secret').get('pw'));
  return {
    cluster,
    state,
    work,
    settle,
    pw,
    readers: () =>
      pw()
        .wraps.map(({ hostId }) => hostId)
        .sort(),
  };
}

t.test('after any history, one round gives wraps to exactly the readers', async (t) => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(arbitrarySecretCommand, fc.integer({ min: 1, max: 4 })), { maxLength: 40, size: 'max' }),
      (steps) => {
        const { cluster, state, settle, work } = lab();
        for (const [make, hostId] of steps) {
          cluster.apply(make(state));
          for (const name of [...state.waiting]) cluster.assign(name, hostId);
          deepStrictEqual(checkInvariants(state), []);
        }
        settle();
        deepStrictEqual(work(), []);
        for (const { name, hosts, wraps } of state.table('secret').all()) {
          const runsOn = state.vm(name.startsWith('_carried.') ? 'carrier' : name.replace('pw', 'web'))?.assignment
            ?.hostId;
          const ids = [1, 2, 3, 4].filter(
            (id) => id < 3 || id === runsOn || hosts === 'all' || hosts.includes(`n${id}`),
          );
          const expected = [state.cluster?.recoveryRecipient, ...ids.map((id) => state.host(id)?.sealKeys?.[0])];
          deepStrictEqual(wraps.map(({ recipient }) => recipient).sort(), expected.filter(Boolean).sort());
        }
      },
    ),
  );
  t.pass('as the model says');
});

t.test('a VM waits for its wrap, and the target of a move gets one before the VM leaves', async (t) => {
  const { cluster, state, settle, readers } = lab();
  t.ok(isConfined(state, 3));
  cluster.create('web', { secrets: ['pw'] });
  const epoch = cluster.assign('web', 3).index;
  t.match(secretBlocker(state, there(state.vm('web')), 3), { phase: 'building', reason: 'SecretNotReady' });
  settle();
  t.equal(secretBlocker(state, there(state.vm('web')), 3), undefined);
  t.same(readers(), [1, 2, 3]);
  t.ok(cluster.apply({ type: 'vmMove', name: 'web', uid: 'uid-web', epoch, cause: 'migrate', targetId: 4 }).ok);
  settle();
  t.same(readers(), [1, 2, 3, 4]);
});

for (const flags of [{}, { compromised: true }] as const) {
  t.test(`a removed host exposes what it could ever read: ${JSON.stringify(flags)}`, async (t) => {
    const { cluster, state, settle, pw, readers } = lab();
    for (const host of ['n3', 'n4']) {
      cluster.apply({ type: 'secretDeliver', name: 'pw', hosts: [host] });
      settle();
    }
    t.same(readers(), [1, 2, 4]);
    for (const name of ['n3', 'n4']) cluster.apply({ type: 'hostRemove', name, force: true, ...flags });
    settle();
    t.same([readers(), pw().exposedBy, pw().hosts], [[1, 2], ['n3', 'n4'], []]);
    cluster.apply(sampleSecret(state, 'pw'));
    t.same(pw().exposedBy, []);
  });
}

t.test('outdated work has no effect, and nothing takes the last way to a value', async (t) => {
  const { cluster, state, settle, pw, readers } = lab();
  const late = sampleSecret(state, 'pw');
  const { valueIndex } = pw();
  cluster.apply(sampleSecret(state, 'pw'));
  t.match(cluster.apply(late), { error: { code: 'N3X_CONFLICT' } });
  cluster.apply({ type: 'secretWrap', secrets: [{ name: 'pw', valueIndex, wraps: sampleWraps(state, [2]) }] });
  t.same(readers(), [1]);
  t.match(cluster.apply({ type: 'hostLeave', name: 'n1' }), { error: { message: /only host n1 can read/ } });
  const forOldKey = sampleSecret(state, 'pw');
  const sealKeys = [sampleRecipient(1, 1), sampleRecipient(1)];
  cluster.apply({ type: 'hostSealKeys', hostId: 1, sealKeys });
  t.same(neededKeys(state, 1, sealKeys), sealKeys);
  settle();
  t.same(neededKeys(state, 1, sealKeys), sealKeys.slice(0, 1));
  t.match(cluster.apply(forOldKey), { error: { code: 'N3X_CONFLICT' } });
});

t.test('a new version restarts a VM at once, and a set by its rolling restart', async (t) => {
  const { cluster, state } = lab();
  cluster.create('web', { secrets: ['pw'] });
  const set = { name: 'app', uid: 's' };
  cluster.apply({
    type: 'vmSetCreate',
    ...set,
    template: sampleSpec({ secrets: ['pw'] }),
    replicas: 2,
    maxUnavailable: 1,
    onFailure: 'pause',
  });
  for (const ordinal of [0, 1]) cluster.apply({ type: 'vmSetStep', ...set, step: { type: 'create', ordinal } });
  for (const name of ['web', 'app-0', 'app-1']) cluster.assign(name);
  t.match(cluster.apply(sampleSecret(state, 'pw')), { values: { restarts: 3 } });
  t.match(cluster.apply({ ...sampleSecret(state, 'pw'), follow: 'none' }), { values: { restarts: 0 } });
  t.same(
    [state.vm('web')?.restarts, state.vm('app-0')?.restarts, state.table('vmset').get('app')?.restarts],
    [1, 0, 1],
  );
});

t.test('a host that joins again has lost its deliveries: its deletion and a warning say so', async (t) => {
  const { cluster, state } = lab();
  const warned = () => warningsOf(state, 0).flatMap(({ code, name }) => (code === 'SecretNotDelivered' ? name : []));
  cluster.apply({ type: 'secretDeliver', name: 'pw', hosts: ['n1', 'n3'] });
  cluster.apply({ type: 'hostSet', name: 'n3', labels: { zone: 'b' } });
  cluster.create('pinned', { placement: { host: 'n3' } });
  t.strictSame(departureNotes(state, 'n4'), []);
  t.match(departureNotes(state, 'n3'), [
    { code: 'HostSettingsEnd', message: /`secret deliver` for pw; the labels zone=b$/ },
    { code: 'HostStillNamed', message: /^pinned can run only on/ },
  ]);
  cluster.apply({ type: 'hostRemove', name: 'n3', force: true });
  t.strictSame(warned(), []);
  cluster.apply({ type: 'hostRemoved', hostId: 3 });
  cluster.apply({ type: 'secretDeliver', name: 'pw', hosts: ['n1', 'n2'] });
  cluster.join('n3');
  t.strictSame(warned(), ['n3']);
  cluster.apply({ type: 'secretDeliver', name: 'pw', hosts: ['n1'] });
  t.strictSame(warned(), [], 'the user may also confirm the shorter list');
});

t.test('each backup target that opens secrets gets a wrap, beside the recovery key, until that ends', async (t) => {
  const { cluster, state, settle } = lab();
  const keys = () => {
    settle();
    const { wraps } = there(state.table('secret').get('pw'));
    return wraps.flatMap(({ hostId, target = 'recovery' }) => (hostId === 0 ? target : []));
  };
  cluster.apply({ type: 'secretRecovery', recipient: sampleRecipient(5), replace: false });
  for (const [at, name] of ['near', 'far', 'closed'].entries()) {
    const draft = name === 'closed' ? {} : { recipient: sampleRecipient(6 + at) };
    cluster.apply({ type: 'backupTargetAdd', name, settings: { repository: `/${name}`, keyFile: '/key' }, draft });
  }
  t.strictSame(keys(), ['recovery', 'far', 'near']);
  cluster.apply({ type: 'backupTargetSet', name: 'near', files: { keyFile: '/other' } });
  cluster.apply({ type: 'backupTargetRemove', name: 'far' });
  t.strictSame(keys(), ['recovery', 'near']);
  cluster.apply({ type: 'backupTargetSet', name: 'near', files: {}, recipient: null });
  t.strictSame(keys(), ['recovery']);
});

const KEY = '/run/agenix/key';

/** The VM `wiki` on n1, with a credential, a share of sops-nix and a share of other data. */
function carryingLab() {
  const made = lab();
  const size = { vcpu: 1, memoryMib: 64 };
  const places = [
    { type: 'share', path: '/run/secrets/wiki/', mountPoint: '/keys', readOnly: true },
    { type: 'share', path: '/srv/films', mountPoint: '/films', readOnly: true },
  ] as const;
  const prebuilt = { ...size, places: [...places], guest: { credentials: [{ name: 'key', path: KEY }] } };
  const source = { kind: 'flake', ref: `/nix/store/${'0'.repeat(32)}-wiki`, attribute: 'wiki', prebuilt } as const;
  made.cluster.create('wiki', { source, ...size, carrySecrets: true });
  made.cluster.assign('wiki', 1);
  return {
    ...made,
    wiki: () => there(made.state.vm('wiki')),
    copy: () => made.state.table('secret').get('_carried.uid-wiki'),
  };
}

t.test('only the own host of a VM seals its files, and the copy ends with the option or the VM', async (t) => {
  const { cluster, state, wiki, copy } = carryingLab();
  t.same(
    [KEY, '/run/secrets/wiki', '/srv/films'].map((path) => mayCarry(wiki(), path)),
    [true, true, false],
  );
  t.notOk(isCarried(state, wiki(), KEY));
  t.notOk(cluster.apply(sampleCarry(state, 'wiki', 3)).ok);
  t.notOk(cluster.apply(sampleCarry(state, 'wiki', 1, [4])).ok, 'no server could open it');
  const first = sampleCarry(state, 'wiki', 1, [1, 2, 4]);
  t.ok(cluster.apply(first).ok);
  t.notOk(cluster.apply(first).ok, 'an outdated reading');
  t.same([isCarried(state, wiki(), KEY), isCarried(state, wiki(), '/run/secrets/wiki')], [true, false]);
  t.same(
    copy()?.wraps.map(({ hostId }) => hostId),
    [1, 2],
  );
  const { spec } = wiki();
  const { carrySecrets: _, ...without } = spec;
  cluster.apply({ type: 'vmUpdate', name: 'wiki', rebuild: false, spec: without });
  t.same([copy(), wiki().carried], [undefined, undefined]);
  t.notOk(cluster.apply(sampleCarry(state, 'wiki', 1)).ok);
  cluster.apply({ type: 'vmUpdate', name: 'wiki', rebuild: false, spec });
  t.ok(cluster.apply(sampleCarry(state, 'wiki', 1)).ok);
  cluster.apply({ type: 'vmDelete', name: 'wiki' });
  t.equal(copy(), undefined);
  t.same(checkInvariants(state), []);
});

t.test('a start elsewhere waits for each source, and an agent cannot ask for further files', async (t) => {
  const { cluster, state, wiki } = carryingLab();
  cluster.apply(sampleCarry(state, 'wiki', 1, [1, 2]));
  t.match(secretBlocker(state, wiki(), 2), { message: /until n1 has read/ });
  cluster.apply({ ...sampleCarry(state, 'wiki', 1, [1, 2]), asked: sourcesToRead(state, wiki(), 1) });
  t.equal(secretBlocker(state, wiki(), 2), undefined);
  t.match(secretBlocker(state, wiki(), 3), { message: /until a server gives/ });
  const evaluated = { vcpu: 1, memoryMib: 64, guest: { credentials: [{ name: 'more', path: '/etc/shadow' }] } };
  const readsMore = (hostId: number, agentId?: number) => {
    const status = { ...wiki().status, evaluated, currentRunner: '/nix/store/runner', agentId };
    const vm = { ...wiki(), status, assignment: { ...there(wiki().assignment ?? undefined), hostId } };
    return sourcesToRead(state, vm, 1).some(({ path }) => path === '/etc/shadow');
  };
  t.same([readsMore(2), readsMore(3), readsMore(2, 3)], [true, false, false]);
});
