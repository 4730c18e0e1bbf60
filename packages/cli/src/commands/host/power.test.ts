/** `host reboot`, `host run-alone` and `cluster shutdown`. */
import type { HostPowerView } from '@n3x/core/api/power-routes';
import type { HostView, LocalStatus, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { EPOCH_MS, makeHost, makeStatus, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

/** n1 answers. A host has another boot after its reboot. */
async function double(t: Test) {
  const api = await ApiDouble.start(t);
  const world = {
    local: makeStatus().local as LocalStatus,
    host: {} as Partial<HostView>,
    power: {} as Record<string, Partial<HostPowerView>>,
    /** Hosts that count as reachable, and do not answer. */
    dead: [] as string[],
    reachable: 3,
    vms: [
      makeVm({ name: 'db', hostName: 'n2', failover: 'stay' }),
      makeVm({ name: 'web', hostName: 'n2', failover: 'restart' }),
      makeVm({ name: 'other', hostName: 'n1' }),
    ] as VmView[],
  };
  const hosts = [
    makeHost(),
    makeHost({ id: 2, name: 'n2' }),
    makeHost({ id: 3, name: 'n3', reachable: false }),
    makeHost({ id: 4, name: 'n4', membership: 'learner' }),
  ];
  const done = { changed: true, index: 8 };
  const drain = { mode: 'drain', parallel: 4, index: 7, startedAtMs: EPOCH_MS, total: 0, outcome: 'drained' } as const;
  const empty = { moved: 0, moving: 0, waiting: 0, stuck: 0, volumes: [], vms: [], index: 9, stale: false };
  api
    .on('getLocal', () => world.local)
    .on('getCluster', () =>
      makeStatus({
        hosts,
        local: world.local,
        quorum: { voters: 3, needed: 2, reachable: world.reachable, note: null },
        ...(world.local.leaderId === 0 && { leader: null }),
      }),
    )
    .on('getHost', () => makeHost({ name: 'n2', ...world.host }))
    .on('listVms', () => ({ items: world.vms, index: 8, stale: true }))
    .on('getHostPower', ({ params: { name: host = '' } }) => {
      if (world.dead.includes(host)) throw apiError(ERROR_CODES.unreachable, `cannot reach host ${host}`);
      const bootId = `boot-${api.seen('rebootHost').length}`;
      return { host, bootId, problem: null, obstacle: null, ...world.power[host] };
    })
    .on('rebootHost', () => ({ host: 'n2', changed: true }))
    .on('powerOffHost', ({ params: { name: host = '' } }) => ({ host, changed: true }))
    .on('runAlone', () => ({ host: 'n1', changed: true }))
    .on('drainHost', () => done)
    .on('undrainHost', () => done)
    .on('getDrain', () => ({ host: 'n2', drain, ...empty }));
  const changes = () =>
    api.requests.flatMap(({ operation, params }) =>
      /^(get|list)/.test(operation) ? [] : `${operation} ${params['name'] ?? ''}`.trim(),
    );
  const stick = () =>
    api.on('getDrain', () => ({ host: 'n2', drain: { ...drain, outcome: 'stuck' as const }, ...empty }));
  return { api, world, changes, stick, ctl: (line: string) => runCli([...line.split(' '), '--socket', api.socket]) };
}

t.test('a reboot is refused before anything is drained', async (t) => {
  const { world, ctl, changes } = await double(t);
  t.match(await ctl('host reboot n2 --drain --no-wait'), { code: 2, stderr: /leave out --no-wait/ });
  t.match(await ctl('host reboot n1 --drain'), { code: 2, stderr: /run this on another host/ });
  world.power['n2'] = { obstacle: 'n2 votes, and n3 is away' };
  t.match(await ctl('host reboot n2 --drain'), { code: 7, stderr: /^n3xctl: n2 votes, .* --force\n$/ });
  world.power['n2'] = { problem: 'has no systemd' };
  t.match(await ctl('host reboot n2 --force'), { code: 7, stderr: /^n3xctl: host n2 has no systemd\n$/ });
  t.same(changes(), []);
});

t.test('a reboot says what the VMs do, and waits for another boot', async (t) => {
  const { api, world, ctl } = await double(t);
  t.match(await ctl('host reboot n2'), {
    code: 0,
    stdout: 'host n2: rebooted\n',
    stderr: /wait for n2: db\n.*start on another host.*: web\n$/,
  });
  t.same(api.seen('rebootHost')[0]?.body, { force: false, bootId: 'boot-0' });
  t.match(await ctl('host reboot n1'), { code: 0, stdout: 'host n1: reboots now\n' });
  world.power['n2'] = { bootId: 'same' };
  t.match(await ctl('host reboot n2 --no-wait'), { code: 0, stdout: 'host n2: reboots now\n' });
  t.match(await ctl('host reboot n2 --timeout 3s'), { stdout: /^$/, stderr: /waiting for host n2 to shut down/ });
});

t.test('--drain undrains afterwards, unless the host was cordoned before', async (t) => {
  const { world, ctl, changes } = await double(t);
  t.match(await ctl('host reboot n2 --drain'), { code: 0, stdout: 'host n2: rebooted and undrained\n' });
  t.same(changes(), ['drainHost n2', 'rebootHost n2', 'undrainHost n2']);
  world.host = { cordonedSinceMs: EPOCH_MS };
  await ctl('host reboot n2 --drain');
  t.same(changes().slice(3), ['drainHost n2', 'rebootHost n2']);
});

t.test('a shutdown needs consent, and every reachable host', async (t) => {
  const { world, ctl, changes } = await double(t);
  t.match(await ctl('cluster shutdown'), { code: 2, stderr: /powers off n1, n2, n4.*\n.*--yes/ });
  world.power['n4'] = { problem: 'has no systemd' };
  t.match(await ctl('cluster shutdown --yes'), { code: 7, stderr: /no host was powered off: host n4 has no systemd/ });
  t.same(changes(), []);
});

t.test('hosts without a vote go first, and the answering host last, even if one fails', async (t) => {
  const { api, ctl, changes } = await double(t);
  const order = ['powerOffHost n4', 'powerOffHost n2', 'powerOffHost n1'];
  t.match(await ctl('cluster shutdown --yes'), {
    code: 0,
    stdout: /n1, n2, n4 shut down/,
    stderr: /unreachable.*: n3\n/,
  });
  t.same(changes(), order);
  api.on('powerOffHost', ({ params: { name: host = '' } }) => {
    if (host === 'n4') throw apiError(ERROR_CODES.unreachable, 'cannot reach host n4');
    return { host, changed: true };
  });
  t.match(await ctl('cluster shutdown --yes'), {
    code: 7,
    stderr: /may still be on: n4 \(cannot reach host n4\), n3; these shut down: n1, n2\n/,
  });
  t.same(changes().slice(3), order);
});

t.test('a host that has just died does not keep the others on', async (t) => {
  const { api, world, ctl, changes } = await double(t);
  world.dead = ['n1', 'n2', 'n4'];
  t.match(await ctl('cluster shutdown --yes'), { stdout: /^$/, stderr: /no host was powered off: none of them/ });
  world.dead = ['n4'];
  t.match(await ctl('cluster shutdown --yes'), {
    code: 0,
    stdout: /n1, n2 shut down/,
    stderr: /will not be shut down: n3, n4\n$/,
  });
  t.same(changes(), ['powerOffHost n2', 'powerOffHost n1']);
  api.on('listVms', () => {
    throw apiError(ERROR_CODES.refused, 'no list');
  });
  t.match(await ctl('cluster shutdown --yes'), { code: 0, stderr: /cannot be listed: no list/ });
});

t.test('without a quorum, a shutdown and a reboot name the VMs that are killed', async (t) => {
  const { world, ctl } = await double(t);
  world.dead = ['n2'];
  t.match(await ctl('cluster shutdown --yes'), { code: 0, stderr: /killed without a shutdown: other\n$/ });
  world.local = { ...world.local, runsAlone: true };
  t.notMatch((await ctl('cluster shutdown --yes')).stderr, /killed/);
  world.dead = [];
  world.reachable = 2;
  t.match(await ctl('host reboot n2 --force --no-wait'), { stderr: /wait for a quorum: web\n$/ });
  world.local = { ...world.local, leaderId: 0 };
  t.match(await ctl('host reboot n2 --force --no-wait'), { stderr: /without a shutdown: web\n.*wait for n2: db\n$/ });
});

t.test('--drain goes on if only VMs are left that their settings keep there', async (t) => {
  const { world, ctl, changes, stick } = await double(t);
  stick();
  const { spec } = makeVm();
  const movable = { ...spec, disposable: true };
  world.vms = [
    makeVm({ name: 'db', hostName: 'n2', failover: 'stay', spec: { ...movable, failover: 'stay' } }),
    makeVm({ name: 'pin', hostName: 'n2', spec: { ...movable, placement: { ...spec.placement, host: 'n2' } } }),
    makeVm({ name: 'own', hostName: 'n2', failover: 'stay', dataPlaces: [{ type: 'image', path: 'var.img' }] }),
  ];
  t.match(await ctl('host reboot n2 --drain'), { code: 0, stdout: /and undrained/, stderr: /for n2: db, pin, own\n$/ });
  world.vms.push(makeVm({ name: 'big', hostName: 'n2', spec: movable }));
  t.match(await ctl('host reboot n2 --drain'), {
    code: 7,
    stderr: /host n2 was not rebooted: .*not empty.*\nhint: repeat .*leave out --drain.*host undrain n2/,
  });
  t.same(changes(), ['drainHost n2', 'rebootHost n2', 'undrainHost n2', 'drainHost n2']);
});

t.test('a refusal after the drain says that there was no reboot', async (t) => {
  const { api, ctl } = await double(t);
  api.on('rebootHost', () => {
    throw apiError(ERROR_CODES.refused, 'n2 votes');
  });
  t.match(await ctl('host reboot n2 --drain'), { code: 7, stderr: /not rebooted: n2 votes\nhint: .*undrain n2/ });
});

t.test('a repeated reboot says that the host is already going down', async (t) => {
  const { api, world, ctl } = await double(t);
  api.on('rebootHost', () => ({ host: 'n2', changed: false }));
  t.match(await ctl('host reboot n2 --no-wait'), { code: 0, stderr: /^note: host n2 is already shutting down\n$/ });
  world.dead = ['n2'];
  t.match(await ctl('host reboot n2'), { stderr: /cannot reach host n2/ });
  world.host = { shutdownIndex: 7 };
  t.match(await ctl('host reboot n2'), { stderr: /^n3xctl: host n2 is already shutting down, or off\n/ });
});

t.test('run-alone refuses a host with a quorum, and says what it risks', async (t) => {
  const { api, world, ctl, changes } = await double(t);
  t.match(await ctl('host run-alone'), { code: 7, stderr: /^n3xctl: host n1 has a quorum[^\n]*\n$/ });
  const lone = { ...world.local, leaderId: 0 };
  world.local = { ...lone, takenOut: true };
  t.match(await ctl('host run-alone --yes'), { code: 7, stderr: /was removed/ });
  world.local = lone;
  t.match(await ctl('host run-alone'), { code: 2, stderr: /run twice and may damage their data.*\n.*--yes/ });
  t.same(changes(), []);
  t.match(await ctl('host run-alone --yes'), {
    code: 0,
    stdout: /runs alone now.*quorum again, or when n3xd restarts/,
  });
  t.same(api.seen('runAlone')[0]?.body, { name: 'n1' });
});

t.test('without a quorum, the status says what the VMs do', async (t) => {
  const { api, world, ctl } = await double(t);
  world.local = { ...world.local, leaderId: 0 };
  const about = { kind: 'cluster', name: 'lab', code: 'NoQuorum', severity: 'error', fact: 'No quorum' } as const;
  api.on('listSituations', () => ({
    items: [{ ...about, actions: [{ name: 'runAlone' as const, target: 'n1' }] }],
    index: 1,
    stale: true,
  }));
  api.on('getCluster', () => {
    throw apiError(ERROR_CODES.noQuorum, 'no quorum');
  });
  t.match(await ctl('cluster status --timeout 2s'), {
    code: 5,
    stderr: /hint: .*--stale.*No quorum.*n3xctl host run-alone \(only if all other hosts are off/s,
  });
  api.on('listVms', () => {
    throw apiError(ERROR_CODES.noQuorum, 'no quorum');
  });
  t.match(await ctl('vm list --timeout 2s'), { code: 5, stderr: /hint: .*are frozen.*run-alone.*manual failures/ });
});

t.test('with --wait, a shutdown ends when n3xd is gone', async (t) => {
  const { api, world, ctl } = await double(t);
  api.on('getLocal', () => {
    if (api.seen('getLocal').length === 2) void api.stop();
    return world.local;
  });
  t.match(await ctl('cluster shutdown --yes --wait'), { code: 0 });
  t.equal(api.seen('getLocal').length, 2);
});
