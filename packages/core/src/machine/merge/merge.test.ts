import t from 'tap';
import { Arrivals, JOIN_TIMEOUT_MS } from '../../control/arrivals.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import type { Command } from '../command.ts';

import { SAMPLE_START_MS, SampleCluster, sampleSpec } from '../sample.ts';
import { said } from '../snapshot/test-cluster.ts';
import { Transaction } from '../state/transaction.ts';
import {
  sampleKeys,
  sampleRecipient,
  sampleSecret,
  sampleTargetSecret,
  sampleWraps,
} from '../test-arbitrary-secrets.ts';
import { JudgedCluster } from '../test-judged.ts';
import { belongingsOf } from './belongings.ts';
import { mergeRefusal } from './merge.ts';
import { CREDENTIALS, LONE_ID, loneCluster, loneState, mergeInto, prepareMerge } from './test-merge.ts';

const NAS = { type: 'backupTargetAdd', name: 'nas', settings: { repository: '/mnt/nas', keyFile: '/key' } } as const;
const NIGHTLY: Command & { type: 'backupScheduleAdd' } = {
  type: 'backupScheduleAdd',
  name: 'nightly',
  settings: { target: 'nas', select: {}, at: ['02:30'], timeZone: 'UTC', keep: { last: 3 } },
};
const lan = (name = 'lan', subnet = '10.0.0.0/24'): Command => ({
  type: 'networkCreate',
  name,
  spec: networkSpecSchema.parse({ ipv4: { subnet } }),
});
const onLan = (ipv4: string): Partial<VmSpecInput> => ({
  source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan', ipv4 }] },
});

function run(cluster: SampleCluster, ...commands: Command[]): void {
  for (const command of commands) if (said(cluster.apply(command)) !== 'ok') throw new Error(`${command.type} failed`);
}

function start(cluster: SampleCluster, name: string, spec: Partial<VmSpecInput> = {}): void {
  const uid = `${name}@${cluster.state.cluster?.name}`;
  run(cluster, { type: 'vmCreate', name, uid, spec: sampleSpec(spec), power: 'running' });
  if (!cluster.assign(name).ok) throw new Error(`${name} does not fit`);
}

function setSecret(cluster: SampleCluster, name: string): void {
  cluster.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
  run(cluster, sampleSecret(cluster.state, name));
}

function addKeyed(cluster: SampleCluster, masterHash: string, nth: number): void {
  cluster.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
  const value = sampleTargetSecret(cluster.state, [1], nth);
  const draft = { keys: sampleKeys(value.name, { masterHash }) };
  run(cluster, { type: 'backupKeysStore', target: 'nas', value }, { ...NAS, settings: { repository: '/r' }, draft });
}

t.test('equal declarations become one, and all else is added', async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster();
  for (const cluster of [target, lone]) run(cluster, NAS, NIGHTLY, lan());
  start(target, 'web', onLan('10.0.0.5'));
  start(lone, 'db', onLan('10.0.0.6'));
  setSecret(lone, 'pw');
  const nas = target.state.table('backuptarget').get('nas');
  t.equal(said(mergeInto(target, lone)), 'ok');
  const { state } = target;
  t.equal(state.table('backuptarget').get('nas'), nas);
  const before = lone.state.vm('db');
  t.same(state.vm('db')?.allocation, before?.allocation);
  t.same([state.vm('db')?.assignment?.hostId, state.vm('db')?.generation], [2, before?.generation]);
  t.same(state.table('secret').get('pw')?.wraps, [{ hostId: 2, recipient: sampleRecipient(1), key: 'k' }]);
  t.same(state.host(2)?.sealKeys, [sampleRecipient(1)]);
});

const COLLISIONS: Readonly<Record<string, readonly [RegExp, (target: SampleCluster, lone: SampleCluster) => void]>> = {
  name: [/VM web: the cluster has a VM with that name/, (...both) => both.map((one) => start(one, 'web'))],
  MAC: [
    /VM vm1: VM vm0 has its MAC 52:54:00:00:00:01/,
    (...both) => {
      const interfaces = [{ type: 'user', mac: '52:54:00:00:00:01' } as const];
      for (const [at, one] of both.entries()) start(one, `vm${at}`, { source: { kind: 'inline', interfaces } });
    },
  ],
  address: [
    /VM vm1: VM vm0 has its address 10.0.0.5/,
    (...both) => {
      for (const [at, one] of both.entries()) {
        run(one, lan());
        start(one, `vm${at}`, onLan('10.0.0.5'));
      }
    },
  ],
  subnet: [/network lan1: .*lan0 overlaps it/, (...both) => both.map((one, at) => run(one, lan(`lan${at}`)))],
  network: [
    /network lan: .*\(ipv4.subnet\)/,
    (...both) => both.map((one, at) => run(one, lan('lan', `10.${at}.0.0/24`))),
  ],
  repository: [
    /backup target nas1: the cluster calls its repository nas0/,
    (...both) => both.map((one, at) => run(one, { ...NAS, name: `nas${at}` })),
  ],
  'a folder on each host': [
    /nas: .* another repository/,
    (...both) => both.map((one, at) => addKeyed(one, `${at}`.repeat(16), at)),
  ],
  'a target with and without --no-secrets': [
    /backup target nas: its key opens the secrets in only one/,
    (target, lone) => {
      run(target, { ...NAS, draft: { recipient: sampleRecipient(2) } });
      run(lone, NAS);
    },
  ],
  retention: [
    /backup schedule nightly: .*\(retention last\)/,
    (...both) =>
      both.map((one, at) => run(one, NAS, { ...NIGHTLY, settings: { ...NIGHTLY.settings, keep: { last: at + 1 } } })),
  ],
  secret: [/secret pw: .*another value/, (...both) => both.map((one) => setSecret(one, 'pw'))],
  quota: [
    /project shop may have 1 VM at most/,
    (...both) => {
      for (const [at, one] of both.entries()) {
        run(one, { type: 'projectCreate', name: 'shop', quotas: { vms: { maximum: 1 } } });
        start(one, `shop.vm${at}`);
      }
    },
  ],
  collection: [
    /network lan1: the cluster has a collection home too/,
    (...both) => {
      for (const [at, one] of both.entries()) {
        run(one, lan(`lan${at}`, `10.${at}.0.0/24`));
        const network = one.state.table('network').get(`lan${at}`);
        if (network === undefined) throw new Error('it was created');
        new Transaction(one.state, one.state.index, 0).put({ ...network, collection: { name: 'home', digest: 0 } });
      }
    },
  ],
};

for (const [name, [message, arrange]] of Object.entries(COLLISIONS)) {
  t.test(`a collision is refused before it has a ticket, and changes nothing with one: ${name}`, async (t) => {
    const target = new SampleCluster();
    const lone = new SampleCluster(undefined, loneState());
    arrange(target, lone);
    const { command } = prepareMerge(target, belongingsOf(lone.state, 1));
    t.match(mergeRefusal(target.state, SAMPLE_START_MS, command)?.error.message, message);
    t.match(said(target.apply(command)), message);
    t.same([target.last.objectChanges, target.state.hostCount], [[], 1]);
  });
}

t.test('a vsock id and a port that both have: a stopped VM gets others, and keeps its MAC', async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster(1);
  start(target, 'web');
  start(lone, 'db');
  t.match(said(mergeInto(target, lone)), /another VM has its vsock id 1001. Stop it with `n3xctl vm stop db --wait`/);
  run(lone, { type: 'vmSetPower', name: 'db', power: 'stopped' });
  const { uid = '', assignment, generation = 0, status, allocation } = lone.state.vm('db') ?? {};
  const stopped = {
    ...status,
    phase: 'stopped',
    reason: '',
    message: '',
    observedGeneration: generation,
    observedRestarts: 0,
    sinceMs: 0,
  } as const;
  run(lone, {
    type: 'vmReport',
    hostId: 1,
    reports: [{ name: 'db', uid, epoch: assignment?.epoch ?? 0, status: stopped }],
  });
  t.equal(said(mergeInto(target, lone)), 'ok');
  const db = target.state.vm('db');
  t.same([db?.allocation.cid, db?.allocation.hostPorts, db?.allocation.macs], [1002, [20_002], allocation?.macs]);
  t.equal(db?.portsGeneration, generation + 1, 'its old build does not start');
});

t.test('a replaced port is none that the same VM, or one that comes after it, keeps', async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster(1);
  start(target, 'web');
  const forwards = [{ guestPort: 80 }, { guestPort: 81 }];
  const spec = sampleSpec({ source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards } });
  for (const name of ['a', 'b']) run(lone, { type: 'vmCreate', name, uid: `solo-${name}`, spec, power: 'stopped' });
  t.equal(said(mergeInto(target, lone)), 'ok');
  const ports = [...target.state.vms()].flatMap(({ allocation }) => allocation.hostPorts);
  t.equal(new Set(ports).size, 5, ports.join());
});

t.test("a secret with the same value, and a target with the same repository, keep the cluster's keys", async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster();
  for (const [at, one] of [target, lone].entries()) {
    addKeyed(one, '0'.repeat(16), at);
    setSecret(one, 'pw');
  }
  const secrets = () => [...target.state.table('secret').all()].map(({ name, sealed }) => ({ name, sealed }));
  const before = secrets();
  const valueIndex = target.state.table('secret').get('pw')?.valueIndex ?? 0;
  t.match(
    said(mergeInto(target, lone, { sameSecrets: [{ name: 'pw', valueIndex: valueIndex - 1 }] })),
    /another value/,
  );
  t.equal(said(mergeInto(target, lone, { sameSecrets: [{ name: 'pw', valueIndex }] })), 'ok');
  t.same(secrets(), before);
  t.same(target.state.table('secret').get('pw')?.toldHostIds, [1, 2]);
});

t.test('a repository that the host has found damaged stays so, and no prune deletes from it', async (t) => {
  const target = new SampleCluster();
  const lone = loneCluster();
  for (const cluster of [target, lone]) run(cluster, NAS);
  const belongings = belongingsOf(lone.state, 1);
  const unreadable = { message: 'a pack is missing' };
  const objects = belongings.objects.map((one) => (one.kind === 'backuptarget' ? { ...one, unreadable } : one));
  t.equal(said(target.apply(prepareMerge(target, { ...belongings, objects }).command)), 'ok');
  t.same(target.state.table('backuptarget').get('nas')?.unreadable, unreadable);
});

t.test('a host keeps its last deploy, so the boot of an older generation still downgrades nothing', async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster();
  const activation = { id: 'new', digest: 'b', cause: 'switch', askedAtMs: 20 } as const;
  const { index } = lone.apply({ type: 'deployBegin', hostId: 1, activation, objects: [] });
  t.throws(() => belongingsOf(lone.state, 1), { message: /host solo is being deployed/ });
  run(lone, { type: 'deployEnd', hostId: 1, id: 'new', index, problems: [], changed: [] });
  t.equal(said(mergeInto(target, lone)), 'ok');
  const older = { id: 'old', digest: 'a', cause: 'boot', askedAtMs: 10 } as const;
  run(target, { type: 'deployBegin', hostId: 2, activation: older, after: 'new', objects: [] });
  t.equal(target.state.host(2)?.deploy?.isOutdated, true);
});

t.test('nobody gets a right by a merge', async (t) => {
  const lone = loneCluster();
  run(lone, { type: 'userInvite', name: 'eve', secretHash: 'a'.repeat(64), ttlSeconds: 60 });
  run(lone, { type: 'hostSet', name: 'solo', labels: { trusted: 'yes' } });
  const belongings = belongingsOf(lone.state, 1);
  t.same([belongings.objects, belongings.leftBehind], [[], 'user eve, all logins and API keys']);

  const forServer = new JudgedCluster();
  const objects = [...lone.state.table('user').all(), ...lone.state.table('key').all()];
  t.equal(said(forServer.apply(prepareMerge(forServer, { ...belongings, objects }).command)), 'ok');
  t.same([forServer.state.table('user').size, forServer.state.table('key').size], [0, 0], 'even if it sends them');

  const forAgent = new JudgedCluster();
  t.equal(said(mergeInto(forAgent, lone, { role: 'agent' })), 'ok');
  t.same([forAgent.state.host(2)?.ownLabels, forAgent.state.cluster?.merges], [undefined, undefined]);
  run(lone, NAS);
  t.match(said(mergeInto(new JudgedCluster(), lone, { role: 'agent' })), /as an agent, which may bring nothing/);
});

t.test('work in progress, other hosts and too much data keep a host at home', async (t) => {
  const lone = loneCluster();
  start(lone, 'web');
  run(lone, { type: 'vmDelete', name: 'web' });
  t.throws(() => belongingsOf(lone.state, 1), { code: 'N3X_REFUSED', message: /VM web is being deleted/ });
  lone.join('n2');
  t.throws(() => belongingsOf(lone.state, 1), { code: 'N3X_ALREADY_MEMBER' });

  const large = new SampleCluster(undefined, loneState());
  large.apply({ type: 'hostSealKeys', hostId: 1, sealKeys: [sampleRecipient(1)] });
  for (let nth = 0; nth < 30; nth++) {
    const value = { sealed: { clusterId: LONE_ID, data: 'x'.repeat(80_000) }, wraps: sampleWraps(large.state, [1]) };
    run(large, { type: 'secretSet', name: `large-${nth}`, rotate: false, draft: { baseIndex: 0, value } });
  }
  t.throws(() => belongingsOf(large.state, 1), { code: 'N3X_REFUSED', message: /more than one join can bring/ });
});

t.test('a version of the same cluster is refused', async (t) => {
  const target = new JudgedCluster();
  const belongings = belongingsOf(loneCluster().state, 1);
  const recovery = {
    fromClusterId: target.state.cluster?.id ?? '',
    atMs: 0,
    cause: 'restored',
    lastIndex: 1,
    index: 9,
  } as const;
  const drill = { ...belongings, cluster: { ...belongings.cluster, recoveries: [recovery] } };
  t.match(said(target.apply(prepareMerge(target, drill).command)), /another version of this one/);
});

t.test('a ticket works once, gives the same answer again, and ends with the next', async (t) => {
  const target = new JudgedCluster();
  const belongings = belongingsOf(loneCluster().state, 1);
  const { command: first } = prepareMerge(target, belongings);
  const { command } = prepareMerge(target, belongings);
  t.match(said(target.apply(first)), /another attempt/);
  t.match(said(target.apply({ ...command, secretHash: 'aa'.repeat(32) })), /another attempt/);
  t.match(target.apply(command), { ok: true, changed: true, values: { hostId: 2 } });
  t.match(target.apply(command), { ok: true, changed: false, values: { hostId: 2 } });
  t.match(said(target.apply({ ...command, peerId: 'other', name: 'other' })), /another attempt/);
  t.match(said(target.apply({ type: 'mergeReserve', ...CREDENTIALS })), /another attempt/);
});

t.test('a fenced VM stays until its host has arrived, and the lease of its own cluster has ended', async (t) => {
  const target = new JudgedCluster();
  const lone = loneCluster();
  run(lone, { type: 'clusterSet', settings: { leaseTtlSeconds: 50 } });
  start(lone, 'web');
  t.equal(said(mergeInto(target, lone)), 'ok');
  const { restarting } = target.state.host(2) ?? {};
  t.ok((restarting?.waitMs ?? 0) > 50_000, 'the leader waits for the longer lease');
  run(target, { type: 'hostRestartOver', hostId: 2, index: restarting?.index ?? 0, cause: 'overdue' });
  const { uid = '', assignment } = target.state.vm('web') ?? {};
  const failover = { type: 'vmFailover', name: 'web', uid, hostId: 2, epoch: assignment?.epoch ?? 0, term: 1 } as const;
  t.match(said(target.apply(failover)), /may keep running until solo has finished its join/);

  const arrivals = new Arrivals();
  t.same([...arrivals.plan(target.state, 0), ...arrivals.plan(target.state, 2 * JOIN_TIMEOUT_MS)], []);
  t.match(target.apply({ type: 'hostJoinExpired', hostId: 2 }), { changed: false });
  target.members([1], [2]);
  t.equal(said(target.apply(failover)), 'ok');
});
