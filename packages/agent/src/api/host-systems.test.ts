/** The NixOS systems of hosts over the API: any host takes the request, and the named one answers. */
import { Readable } from 'node:stream';
import type { RolloutReport } from '@n3x/core/machine/rollout/commands';
import { sampleRolloutSpec, sampleSystem } from '@n3x/core/machine/sample-rollout';
import { NIXOS } from '@n3x/core/model/host/host';
import t, { type Test } from 'tap';
import type { SystemFacts } from '../drivers/system/inspection.ts';
import { driftOf, lastFlake } from '../views/drift.ts';
import type { HostSystems } from './calls/backend.ts';
import { call, serve, TestCluster } from './test-cluster.ts';

const OLD = sampleSystem('old');
const NEW = sampleSystem('new');
const OTHER = sampleSystem('other');

/** A cluster of three hosts with NixOS. */
function lab(): TestCluster {
  const cluster = TestCluster.of(3);
  for (const { id, addresses, settings, facts } of [...(cluster.state?.hosts() ?? [])]) {
    if (facts === undefined) throw new Error(`n${id} has reported nothing`);
    const report = { addresses, settings, facts: { ...facts, features: [NIXOS] } };
    cluster.apply({ type: 'hostReport', hostId: id, ...report });
  }
  return cluster;
}

/** Takes n2 from `old` to `new` in rollout `name`. */
function rollOut(cluster: TestCluster, name: string): void {
  const spec = sampleRolloutSpec();
  const must = (result: ReturnType<TestCluster['apply']>): number => {
    if (!result.ok) throw new Error(result.error.message);
    return result.index;
  };
  const createdIndex = must(cluster.apply({ type: 'rolloutCreate', name, spec, hosts: ['n2'], plan: false }));
  const about = { name, createdIndex };
  const report = (one: RolloutReport): number =>
    must(cluster.apply({ type: 'rolloutReport', ...about, hostId: 2, report: one }));
  report({ type: 'built', from: OLD, to: NEW, way: 'live', changes: '', unchanged: false });
  const token = must(cluster.apply({ type: 'rolloutControl', ...about, step: { type: 'begin', hostId: 2, lost: [] } }));
  report({ type: 'ended', token, kept: true, message: '' });
  must(cluster.apply({ type: 'rolloutControl', ...about, step: { type: 'finish' } }));
}

/** n1 with its API, and n2 behind it with these answers. */
async function twoHosts(t: Test, answers: Partial<HostSystems>) {
  const cluster = lab();
  const { socket } = await serve(t, { cluster });
  const second = await serve(t, { cluster, hostId: 2 });
  second.host.systems = { ...second.host.systems, ...answers };
  return { cluster, get: (path: string) => call(socket, 'GET', path) };
}

t.test('the log of a rollout comes from its host', async (t) => {
  const log: HostSystems['log'] = ({ createdIndex, lines }) => Readable.from([`${lines} lines of ${createdIndex}\n`]);
  const { cluster, get } = await twoHosts(t, { log });
  rollOut(cluster, 'spring');
  const index = cluster.state?.table('rollout').get('spring')?.createdIndex;
  t.match(await get('/v1/rollouts/spring/hosts/n2/log?lines=7'), { status: 200, text: `7 lines of ${index}\n` });
  t.match(
    await get('/v1/rollouts/spring/hosts/n2/log?follow=true'),
    { status: 200 },
    'it ends, as the host is through',
  );
  t.match((await get('/v1/rollouts/spring/hosts/n1/log')).json, {
    error: { code: 'N3X_NOT_FOUND', message: 'host n1 is not part of rollout spring, which has n2' },
  });
  t.match(await get('/v1/rollouts/winter/hosts/n2/log'), { status: 404 });
});

t.test('a host compares its system with the flake of its last rollout, or as asked', async (t) => {
  const asked: unknown[] = [];
  const system = { path: OLD, version: '26.05', kernel: null };
  const compare: HostSystems['compare'] = async (what) => {
    asked.push(what);
    return {
      from: system,
      to: { ...system, path: NEW },
      reboot: [],
      systemd: 'systemd 1 → 2',
      units: [],
      packages: [],
    };
  };
  const { cluster, get } = await twoHosts(t, { compare });
  const path = '/v1/hosts/n2/differences';
  t.match((await get(path)).json, { error: { message: /^no rollout with a flake has included host n2/ } });
  rollOut(cluster, 'spring');
  t.match((await get(path)).json, { host: 'n2', to: { path: NEW }, packages: ['systemd 1 → 2'] });
  await get(`${path}?from=1`);
  await get(`${path}?from=1&to=2`);
  t.same(asked, [{ flake: 'path:/etc/nixos' }, { from: 1 }, { from: 1, to: 2 }]);
  for (const wrong of ['to=2', 'from=1&flake=path:/x', 'from=0']) {
    t.match(await get(`${path}?${wrong}`), { status: 400 }, wrong);
  }
  t.match((await get('/v1/hosts/n4/differences')).json, { error: { code: 'N3X_NOT_FOUND' } });
  t.match((await get('/v1/hosts/n1/generations')).json, { error: { code: 'N3X_REFUSED' } });
});

t.test('drift is what differs from the flake, from the last rollout, and after the next boot', (t) => {
  const cluster = lab();
  const kinds = (change: Partial<SystemFacts>): string[] => {
    const { state } = cluster;
    if (state === null) throw new Error('no state');
    const facts = {
      running: NEW,
      next: NEW,
      reboot: [],
      problem: '',
      flake: 'path:/etc/nixos',
      wanted: NEW,
      ...change,
    };
    return driftOf(state, 'n2', facts).items.map(({ kind }) => kind);
  };
  t.same(kinds({ running: OTHER, next: OTHER, wanted: OTHER }), [], 'no rollout has left it on any system');
  rollOut(cluster, 'spring');
  t.same(kinds({}), []);
  t.same(kinds({ wanted: OTHER }), ['flake']);
  t.same(kinds({ running: OTHER, next: OTHER, wanted: OTHER }), ['switched']);
  t.same(kinds({ next: OTHER, reboot: ['kernel'] }), ['next', 'reboot']);
  cluster.apply({ type: 'rolloutSet', name: 'spring', action: 'abort', back: true });
  t.same(kinds({ running: OLD, next: NEW }), ['flake', 'next'], 'it is about to go back');
  t.end();
});

t.test('plans and tries do not say what a host should run', (t) => {
  const cluster = lab();
  rollOut(cluster, 'spring');
  const flake = (): string | undefined => (cluster.state === null ? undefined : lastFlake(cluster.state, 'n2'));
  const create = (name: string, change: Parameters<typeof sampleRolloutSpec>[0], plan: boolean) =>
    cluster.apply({ type: 'rolloutCreate', name, spec: sampleRolloutSpec(change), hosts: ['n2'], plan });
  t.ok(create('idea', { flake: 'path:/idea' }, true).ok);
  t.equal(flake(), 'path:/etc/nixos');
  t.ok(create('trial', { flake: 'path:/trial', action: 'test' }, false).ok, 'it replaces the plan');
  t.equal(flake(), 'path:/etc/nixos');
  t.end();
});
