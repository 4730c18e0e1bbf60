import { rolloutCreateRequestSchema } from '@n3x/core/api/rollout-routes';
import type { Question, ShapedHost, WhatifAnswer } from '@n3x/core/api/whatif';
import { assert } from '@n3x/core/base/assert';
import { SeededRandom } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { forecastDeaths, forecastHost } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import { clusterWith } from '@n3x/core/forecast/test-cluster';
import { MirrorLab } from '@n3x/core/machine/mirror/test-cluster';
import { LiveCluster, RUNNER } from '@n3x/core/machine/move/test-live';
import { SAMPLE_START_MS, sampleSpec } from '@n3x/core/machine/sample';
import { ClusterState } from '@n3x/core/machine/state/state';
import { builtInParams } from '@n3x/core/model/host/link-profile';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import t from 'tap';
import { declarationText } from '../world/guest-places.ts';
import { processorOf } from '../world/processors.ts';
import { answer } from './answer.ts';
import { OriginalCluster } from './twin.ts';
import { buildCluster, stateOf } from './varied-cluster.ts';

const DATA = sampleSpec({ source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] } });
const world = buildCluster(new SeededRandom(1), 3, 3, [
  { type: 'vmCreate', name: 'db', uid: 'db', spec: DATA, power: 'running' },
  {
    type: 'vmSetCreate',
    name: 'web',
    uid: 'web',
    template: sampleSpec(),
    replicas: 3,
    maxUnavailable: 1,
    onFailure: 'pause',
  },
]);
const original = new OriginalCluster(stateOf(world), 'n1', world.leader?.clock.wallMs ?? 0);
const ask = (question: Question, runs = 1) => answer(original, question, runs);
const outcomes = ({ vms }: WhatifAnswer) => vms.map(({ name, outcome }) => `${name} ${outcome}`);

t.test('a death takes at least a lease, and leaves data behind', async (t) => {
  const got = ask({ type: 'dies', host: 'n1' }, 2);
  t.match(got.summary, /^the cluster goes on; 1 of 2 VMs would run again within \d+ to \d+ s$/);
  t.match(got, { ok: false, runs: 2, vms: [{ name: 'db', reason: 'HasData' }, { outcome: 'moves' }] });
  t.ok((got.vms[1]?.downMs?.[0] ?? 0) > 6_000);
});

t.test('a death says which VMs must be built, and counts no build on a ready host', async (t) => {
  const question = { type: 'dies', host: 'n1' } as const;
  const moved = ({ vms }: WhatifAnswer) => vms.find(({ outcome }) => outcome === 'moves');
  t.match(moved(ask(question)), { runner: 'builds' });
  const vm = [...original.state.vmsOnHost(1)].find(({ name }) => name !== 'db');
  assert(vm !== undefined, 'n1 has a VM of the set');
  const state = ClusterState.fromRecords(original.state.index, original.state.records());
  const built = { runner: '/nix/store/web', pins: [], generation: 1, rebuilds: 0 };
  state.put({ ...vm, status: { ...vm.status, built }, standbyHosts: [{ hostId: 3, runner: built.runner }] });
  const slow = new OriginalCluster(state, 'n1', original.atMs);
  Object.assign(slow.paces.get(vm.name) ?? {}, { buildMs: [600_000, 600_001] });
  const got = moved(answer(slow, question, 1));
  t.match(got, { runner: 'ready', hosts: ['n3'] });
  t.ok((got?.downMs?.[1] ?? 600_000) < 600_000);
});

t.test('a guest from a flake fails over with the volume of its own image', async (t) => {
  const source = { kind: 'flake', ref: `github:people/${declarationText(['var'])}`, attribute: 'db' } as const;
  const spec = sampleSpec({ source, failover: 'restart', maxLossSeconds: 30 });
  const create = { type: 'vmCreate', name: 'db', uid: 'db', spec, power: 'running' } as const;
  const grown = buildCluster(new SeededRandom(1), 3, 3, [create], 'instant');
  const state = stateOf(grown);
  const vm = state.vm('db');
  assert(vm?.volumes?.length === 1, 'its image is a volume');
  // The reference of a real flake says nothing about its images.
  state.put({ ...vm, spec: { ...vm.spec, source: { ...source, ref: 'github:people/db' } } });
  const host = state.host(vm.assignment?.hostId)?.name ?? '';
  const got = answer(new OriginalCluster(state, 'n1', grown.leader?.clock.wallMs ?? 0), { type: 'dies', host }, 1);
  t.same(outcomes(got), ['db moves']);
});

t.test('a VM with a fresh replica fails over with its data, as the quick forecast says', async (t) => {
  const spec = { ...DATA, failover: 'restart', maxLossSeconds: 30 } as const;
  const create = { type: 'vmCreate', name: 'db', uid: 'db', spec, power: 'running' } as const;
  const replicated = buildCluster(new SeededRandom(1), 3, 3, [create], 'instant');
  const state = stateOf(replicated);
  const wallMs = replicated.leader?.clock.wallMs ?? 0;
  const host = state.host(state.vm('db')?.assignment?.hostId);
  assert(host !== undefined, 'the VM has a host');
  const holder = state.host(state.vm('db')?.replication?.hostIds[0])?.name;
  const quick = (afterMs: number) => runToEnd(forecastHost(snapshotOf(state, wallMs + afterMs), host, 'dies')).vms;
  const moves = { outcome: 'moves', message: /^continues from its replica, and loses at most 30 ?s of writes$/ };
  const got = answer(new OriginalCluster(state, 'n1', wallMs), { type: 'dies', host: host.name }, 2);
  t.match(got, { ok: true, vms: [{ ...moves, hosts: [holder] }] });
  t.ok((got.vms[0]?.downMs?.[0] ?? 0) > 120_000, 'after the wait for its host');
  t.ok((got.vms[0]?.downMs?.[1] ?? 0) < 240_000, 'and not the longer one after an outage');
  t.match(quick(0), [{ ...moves, to: holder }]);
  const tooOld = { outcome: 'down', reason: 'HasData', message: /older than its --max-loss/, remedy: /--accept-loss$/ };
  t.match(quick(24_000), [tooOld], 'the replica gets too old while the lease runs out');
  t.match(
    runToEnd(forecastDeaths(snapshotOf(state, wallMs))).flatMap(({ vms }) => vms),
    [moves],
  );
});

t.test('a drain moves data, in a time that nobody knows', async (t) => {
  t.match(ask({ type: 'drains', host: 'n1' }), { ok: true, summary: /^the drain completes .* unknown time to copy$/ });
});

t.test('an update restarts each VM of a set, and one that is too large is refused', async (t) => {
  const update = { type: 'updates', rebuild: true, limits: {} } as const;
  const got = ask({ ...update, name: 'web', spec: sampleSpec() });
  t.same([got.ok, ...outcomes(got)], [true, 'web-0 restarts', 'web-1 restarts', 'web-2 restarts']);
  t.throws(() => ask({ ...update, name: 'db', spec: { ...DATA, vcpu: 64 } }), { code: 'N3X_REFUSED' });
});

t.test('a rollout interrupts VMs only with reboots, and the loss of a voter can halt it', async (t) => {
  const request = rolloutCreateRequestSchema.parse({
    flake: 'github:me/infra',
    soakSeconds: 1,
    timeoutSeconds: 30,
    drainSeconds: 30,
  });
  const rollout = { type: 'rollout', request, live: false } as const;
  t.match(ask({ ...rollout, live: true }).summary, /^the rollout completes in .*; no VM is interrupted$/);
  t.match(ask(rollout), { ok: true, summary: /4 of 4 VMs would run again/ });
  t.match(ask({ ...rollout, lost: 'n3' }, 2), { ok: false, summary: /the rollout (pauses|gets stuck)/ });
  const resting = ClusterState.fromRecords(original.state.index, original.state.records());
  const db = resting.vm('db');
  assert(db !== undefined, 'db exists');
  resting.put({ ...db, power: 'stopped', status: { ...db.status, phase: 'stopped' } });
  const { vms } = answer(new OriginalCluster(resting, 'n1', original.atMs), { ...rollout, lost: 'n1' }, 1);
  t.has(
    vms.find(({ name }) => name === 'db'),
    { isStopped: true, outcome: 'down' },
    'a stopped VM on the lost host counts',
  );
  t.throws(() => ask({ type: 'rollout', live: false }), { message: /^no rollout has hosts left/ });
  const state = ClusterState.fromRecords(original.state.index, original.state.records());
  const host = state.hostByName('n3');
  assert(host !== undefined, 'n3 exists');
  state.put({ ...host, netboot: { macs: ['02:00:00:00:00:03'], toplevel: `/nix/store/${'a'.repeat(32)}-edge` } });
  const netbooted = answer(new OriginalCluster(state, 'n1', original.atMs), rollout, 1);
  t.match([netbooted.ok, netbooted.assumed.join()], [true, /Netboot hosts/], 'a netboot host does not halt it');
});

t.test('times without a history are unknown, and a single host takes the cluster along', async (t) => {
  const dies = (hosts: number) =>
    answer(
      new OriginalCluster(clusterWith(hosts, [['web', 1]]).state, 'n1', SAMPLE_START_MS),
      { type: 'dies', host: 'n1' },
      1,
    );
  t.match(dies(3).summary, /plus an unknown time to build and boot$/);
  t.equal(dies(1).summary, 'the cluster loses its quorum and stops; 0 of 1 VM would run again');
});

t.test('the time limit keeps the finished runs', async (t) => {
  const question = { type: 'dies', host: 'n2' } as const;
  t.equal(answer(original, question, 50, (done) => done === 1).runs, 1);
  t.throws(() => answer(original, question, 50, () => true), { message: /raise --time/ });
});

t.test('a link profile slows a drain, and a dead link costs a host its VMs', async (t) => {
  const cluster = original.state.cluster;
  assert(cluster !== undefined, 'the state has a cluster');
  const state = ClusterState.fromRecords(original.state.index, original.state.records());
  const links = { ...builtInParams('default'), lossPermille: 1_000 };
  state.put({ ...cluster, linkProfiles: [{ name: 'dead', number: 1, links }] });
  const own = new OriginalCluster(state, 'n1', original.atMs);
  const shaped = (profile: string, shapes: ShapedHost[] = []) =>
    answer(own, { type: 'shaped', host: 'n3', profile }, 1, undefined, shapes);
  t.match(shaped('constrained'), { ok: true, summary: 'the cluster goes on; no VM is interrupted' });
  t.match(shaped('dead'), { ok: false, summary: /^the leader loses n3/, vms: [{ from: 'n3', outcome: 'moves' }] });
  t.match(shaped('dead', [{ host: 'n2', profile: 'dead' }]), { ok: false, summary: /loses its quorum meanwhile/ });
  t.throws(() => shaped('typo'), { code: 'N3X_INVALID' });
  const downMs = (profile: string) =>
    answer(own, { type: 'drains', host: 'n3' }, 1, undefined, [{ host: 'n3', profile }]).vms[0]?.downMs?.[0] ?? 0;
  t.ok(downMs('satellite') > downMs('default'));
});

t.test('a drain names the CPU flag that costs a restart', async (t) => {
  const lab = new LiveCluster();
  for (const hostId of [2, 3]) lab.processor(hostId, processorOf(2));
  lab.status({ bootState: { processor: processorOf(1).id, features: processorOf(1).features } });
  const note = /^migrates offline, because it has booted with the CPU flag pcid/;
  const got = answer(new OriginalCluster(lab.state, 'n1', lab.wallMs), { type: 'drains', host: 'n1' }, 1);
  t.match(got.vms[0]?.message, note);
  t.notMatch(got.summary, 'no VM is interrupted');
  const host = lab.state.host(1);
  t.match(host && runToEnd(forecastHost(snapshotOf(lab.state, lab.wallMs), host, 'drains')).vms[0]?.message, note);
});

t.test('a drain prefers the host that takes a guest live', async (t) => {
  for (const fitId of [2, 3]) {
    const lab = new LiveCluster();
    for (const hostId of [1, 2, 3]) lab.processor(hostId, processorOf(hostId === 1 || hostId === fitId ? 1 : 2));
    lab.status({
      bootState: { processor: processorOf(1).id, features: processorOf(1).features },
      built: { runner: RUNNER, pins: [], generation: 1, rebuilds: 0 },
    });
    const got = answer(new OriginalCluster(lab.state, 'n1', lab.wallMs), { type: 'drains', host: 'n1' }, 2);
    t.same(
      got.vms.map(({ hosts, isLive }) => ({ hosts, isLive })),
      [{ hosts: [`n${fitId}`], isLive: true }],
    );
    t.match(got.summary, /no VM is interrupted$/);
  }
});

t.test('no network fails by chance, which would call off the move of a guest', async (t) => {
  class OnNetwork extends LiveCluster {
    override create(...vm: Parameters<LiveCluster['create']>) {
      const spec = networkSpecSchema.parse({ ipv4: { subnet: '10.1.0.0/24' }, link: { vxlan: 'auto' } });
      this.must(this.apply({ type: 'networkCreate', name: 'lan', spec }));
      return super.create(...vm);
    }
  }
  const lab = new OnNetwork({ source: { kind: 'inline', interfaces: [{ type: 'tap', network: 'lan' }] } });
  lab.status({ built: { runner: RUNNER, pins: [], generation: 1, rebuilds: 0 } });
  const got = answer(new OriginalCluster(lab.state, 'n1', lab.wallMs), { type: 'drains', host: 'n1' }, 40);
  t.same(got.endings, [{ text: 'the drain completes', runs: 40 }]);
  t.match(got.summary, /no VM is interrupted$/);
});

for (const engine of ['drbd', 'rbd'] as const) {
  t.test(`a guest on ${engine} leaves a drained host live, and survives the death of its host`, async (t) => {
    const lab = new MirrorLab(undefined, engine);
    lab.movable();
    const ask = (type: 'drains' | 'dies') =>
      answer(new OriginalCluster(lab.state, 'n2', SAMPLE_START_MS), { type, host: 'n1' }, 2);
    t.match(ask('drains').summary, /^the drain completes in .*; no VM is interrupted$/);
    t.match(ask('dies').summary, /1 of 1 VM would run again/);
    const host = lab.state.host(1);
    t.has(host && runToEnd(forecastHost(snapshotOf(lab.state, SAMPLE_START_MS), host, 'drains')).vms[0], {
      isLive: true,
    });
  });
}
