import type { Command } from '@n3x/core/machine/command';
import type { RolloutReport } from '@n3x/core/machine/rollout/commands';
import { NIXOS } from '@n3x/core/model/host/host';
import t from 'tap';
import { rolloutView } from '../views/rollout-view.ts';
import { call, serve, TestCluster } from './test-cluster.ts';

const FLAKE = 'github:me/infra';
/** The wall clock of the test cluster, which stands still. */
const APPLIED_MS = 2000;
const path = (host: string, version: string) =>
  `/nix/store/${version.padStart(32, '0')}-nixos-system-${host}-25.11.${version}`;

/** Hosts n1, n2 and so on, which run NixOS. */
function lab(hosts: number): TestCluster {
  const cluster = TestCluster.of(hosts);
  for (let id = 1; id <= hosts; id++) hasNixos(cluster, id);
  return cluster;
}

function hasNixos(cluster: TestCluster, hostId: number): void {
  const host = cluster.state?.host(hostId);
  if (host?.facts === undefined) throw new Error(`no host ${hostId}`);
  const { addresses, settings, facts } = host;
  const report: Command = { type: 'hostReport', hostId, addresses, settings, facts: { ...facts, features: [NIXOS] } };
  if (!cluster.apply(report).ok) throw new Error('the report was refused');
}

/** A report of a host about its part in a rollout. */
function report(cluster: TestCluster, name: string, hostId: number, about: RolloutReport): void {
  const createdIndex = cluster.state?.table('rollout').get(name)?.createdIndex ?? 0;
  const result = cluster.apply({ type: 'rolloutReport', name, createdIndex, hostId, report: about });
  if (!result.ok) throw new Error(result.error.message);
}

function built(cluster: TestCluster, name: string, hostId: number): void {
  report(cluster, name, hostId, { type: 'locked', flake: `${FLAKE}/${hostId}` });
  const from = path(`n${hostId}`, '1');
  const to = path(`n${hostId}`, '2');
  report(cluster, name, hostId, { type: 'built', from, to, way: 'live', changes: 'nginx 1 -> 2', unchanged: false });
}

function begin(cluster: TestCluster, name: string, hostId: number): number {
  const createdIndex = cluster.state?.table('rollout').get(name)?.createdIndex ?? 0;
  const result = cluster.apply({
    type: 'rolloutControl',
    name,
    createdIndex,
    step: { type: 'begin', hostId, lost: [] },
  });
  if (!result.ok) throw new Error(result.error.message);
  return result.index;
}

t.test('a rollout is planned, started, and shown with what it waits for', async (t) => {
  const { socket, cluster } = await serve(t, { cluster: lab(4) });
  const made = await call(socket, 'POST', '/v1/rollouts', { name: 'spring', flake: FLAKE, plan: true });
  t.match(made, {
    status: 201,
    json: {
      changed: true,
      rollout: {
        name: 'spring',
        state: 'planned',
        total: 4,
        steps: { building: 4 },
        waitsFor: 'n1, n2, n3, n4 are building',
        spec: { action: 'switch', canary: 1, maxUnavailable: 1, soakSeconds: 30, timeoutSeconds: 600, offline: 'skip' },
        // n1 leads, so it goes last.
        hosts: [{ host: 'n2' }, { host: 'n3' }, { host: 'n4' }, { host: 'n1', step: 'building', reachable: true }],
      },
    },
  });
  for (const hostId of [1, 2, 3, 4]) built(cluster, 'spring', hostId);
  const show = () => call(socket, 'GET', '/v1/rollouts/spring');
  t.match((await show()).json, {
    waitsFor: 'a user has to start it',
    steps: { ready: 4 },
    stale: false,
    locked: `${FLAKE}/1`,
    hosts: [{ from: path('n2', '1'), to: path('n2', '2'), way: 'live', changes: 'nginx 1 -> 2', waitsFor: '' }],
  });
  const verb = (name: string, body?: object) => call(socket, 'POST', `/v1/rollouts/spring/${name}`, body);
  t.match(await verb('resume'), { status: 422, json: { error: { message: /^rollout spring is planned, so / } } });
  t.match(await verb('start'), { status: 200, json: { changed: true, rollout: { state: 'running', waitsFor: '' } } });
  t.match(await verb('start'), { status: 200, json: { changed: false } });
  const token = begin(cluster, 'spring', 2);
  t.match((await show()).json, { waitsFor: 'n2 is being updated', steps: { switching: 1, ready: 3 } });
  report(cluster, 'spring', 2, { type: 'ended', token, kept: true, message: '' });
  const { state } = cluster;
  const rollout = state?.table('rollout').get('spring');
  if (state === null || rollout === undefined) throw new Error('the rollout is gone');
  const soakMs = rollout.spec.soakSeconds * 1000;
  t.equal(rolloutView(state, rollout, APPLIED_MS + soakMs - 1).waitsFor, 'n2 is in the soak time');
  t.equal(rolloutView(state, rollout, APPLIED_MS + soakMs).waitsFor, '');
  t.match((await show()).json, { waitsFor: '', steps: { updated: 1, ready: 3 } });
  cluster.apply({ type: 'hostReachable', hostId: 3, reachable: false });
  const why = /^n1 votes, and n3 is away: one more failure would stop the cluster$/;
  t.match((await show()).json, {
    hosts: [Object, { host: 'n3', waitsFor: 'n3 is unreachable' }, Object, { waitsFor: why }],
  });
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: false });
  t.match((await show()).json, {
    waitsFor: 'n2 is unreachable since the update',
    hosts: [{ step: 'updated', waitsFor: 'n2 is unreachable' }],
  });
  cluster.apply({ type: 'hostReachable', hostId: 2, reachable: true });
  t.match(await verb('pause'), { json: { rollout: { waitsFor: 'a user has to resume or abort it' } } });
  t.match(await verb('resume'), { json: { rollout: { state: 'running' } } });
  t.match(await verb('abort', { rollback: true }), { json: { rollout: { state: 'returning' } } });
  t.match((await call(socket, 'GET', '/v1/rollouts')).json, { items: [{ name: 'spring', steps: { skipped: 3 } }] });
  t.notOk((await call(socket, 'GET', '/v1/rollouts')).text.includes('"hosts"'), 'a list has no single hosts');
});

t.test('one host goes first when there are three or more', async (t) => {
  const { socket, cluster } = await serve(t, { cluster: lab(3) });
  const canary = async (body: object) => {
    const { at } = await call(socket, 'POST', '/v1/rollouts', { flake: FLAKE, ...body });
    await call(socket, 'POST', `/v1/rollouts/${at('rollout.name')}/abort`);
    const name = String(at('rollout.name'));
    const createdIndex = cluster.state?.table('rollout').get(name)?.createdIndex ?? 0;
    cluster.apply({ type: 'rolloutControl', name, createdIndex, step: { type: 'finish' } });
    return at('rollout.spec.canary');
  };
  t.equal(await canary({}), 1);
  t.equal(await canary({ hosts: ['n1', 'n2'] }), 0);
  t.equal(await canary({ hosts: ['n1', 'n2'], canary: 2 }), 2);
  cluster.apply({ type: 'hostSet', name: 'n1', labels: { role: 'edge' } });
  t.equal(await canary({ select: { role: 'edge' } }), 0);
});

t.test('wrong requests change nothing', async (t) => {
  const { socket, cluster } = await serve(t, { cluster: lab(2) });
  cluster.addHost('debian', 'peer-3');
  const create = (body: object) => call(socket, 'POST', '/v1/rollouts', { flake: FLAKE, hosts: ['n1'], ...body });
  const refusals: readonly (readonly [body: object, status: number, message: RegExp])[] = [
    [{ hosts: ['n11'] }, 404, /^host n11 does not exist: .*did you mean n1\?$/],
    [{ hosts: undefined, select: { role: 'edge' } }, 404, /^no host has the labels role=edge/],
    [{ hosts: ['debian'] }, 422, /^debian: n3xd found no NixOS system/],
    [{ flake: undefined }, 400, /^the rollout needs a flake/],
    [{ maxUnavailable: 0 }, 400, /^maxUnavailable: /],
    [{ maxUnavailable: '0%' }, 400, /^maxUnavailable: /],
    [{ checks: [{ type: 'unit', unit: 'a b' }] }, 400, /^checks\[0\]\.unit: a unit name has only letters/],
    [{ speed: 'fast' }, 400, /^speed: unknown field/],
  ];
  for (const [body, status, message] of refusals) {
    t.match(await create(body), { status, json: { error: { message } } }, String(message));
  }
  t.equal(cluster.state?.table('rollout').size, 0);
  t.equal((await create({ name: 'one' })).status, 201);
  t.match(await create({ name: 'one', hosts: ['n2'] }), {
    status: 409,
    json: { error: { message: /^there is a rollout one already/ } },
  });
  t.match(await create({}), {
    status: 409,
    json: { error: { message: /^host n1 is part of rollout one, which is running: .*n3xctl rollout abort one/ } },
  });
  for (const [method, where] of [
    ['GET', ''],
    ['POST', '/start'],
    ['POST', '/abort'],
  ] as const) {
    t.match(await call(socket, method, `/v1/rollouts/onee${where}`), {
      status: 404,
      json: { error: { message: 'rollout onee does not exist: did you mean one?' } },
    });
  }
  t.match(await call(socket, 'GET', '/v1/rollouts/spring'), {
    json: { error: { message: /`n3xctl rollout list` shows those that do$/ } },
  });
});
