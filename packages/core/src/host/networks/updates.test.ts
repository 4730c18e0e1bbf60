/** During an update, a host keeps the networks of the guest that runs. */
import t from 'tap';
import { SampleCluster, sampleSpec } from '../../machine/sample.ts';
import { warningsOf } from '../../machine/warning/warnings.ts';
import { networkSpecSchema } from '../../model/network/network.ts';
import { problemsOfNetwork } from '../../model/network/network-problem.ts';
import type { Interface, Vm, VmStatus } from '../../model/vm/vm.ts';
import { hostNetworks } from './host-networks.ts';

type Fields = Parameters<typeof sampleSpec>[0];

const on = (network: string): Interface => ({ type: 'tap', network });
const inline = (interfaces: Interface[], guestPort = 80): Fields => ({
  source: { kind: 'inline', interfaces, forwards: [{ protocol: 'tcp', hostPort: 8080, guestPort }] },
});
const flake = (network: string): Fields => ({
  source: { kind: 'flake', ref: 'github:me/vms', attribute: 'db', networks: [{ network }] },
});
const withTap = (name: string) => ({
  evaluated: { vcpu: 1, memoryMib: 64, taps: [{ name, mac: '02:00:00:00:00:01' }] },
});
const OLD = { pid: 7, bootedRunner: '/old', currentRunner: '/old' };
const NEW = { pid: 8, bootedRunner: '/new', currentRunner: '/new' };

/** Has the VXLANs `a`, `b` and `c`, and the VM `db`, which runs on n1. */
class Running extends SampleCluster {
  constructor(fields: Fields, status: Partial<VmStatus> = {}) {
    super();
    for (const [at, name] of ['a', 'b', 'c'].entries()) {
      const spec = networkSpecSchema.parse({ ipv4: { subnet: `10.7.${at}.0/24` }, link: { vxlan: at + 1 } });
      this.apply({ type: 'networkCreate', name, spec });
    }
    this.create('db', fields);
    this.assign('db');
    this.says({ ...OLD, ...status });
  }

  get db(): Vm {
    return this.state.vm('db') as Vm;
  }

  /** All that n1 sets up for guests. */
  get setUp() {
    const { networks, ports, names, limits } = hostNetworks(this.state, 1);
    return { guests: networks.map(({ guests }) => guests), ports, names, projects: limits?.projects };
  }

  /** Each tap with its network. */
  get taps(): string[] {
    return hostNetworks(this.state, 1).networks.flatMap(({ name, guests }) =>
      guests.map(({ tap }) => `${tap.replace(/^n3-t\w+x/, '')} on ${name}`),
    );
  }

  change(fields: Fields): void {
    const result = this.apply({ type: 'vmUpdate', name: 'db', spec: sampleSpec(fields), rebuild: true });
    if (!result.ok) throw new Error(result.error.message);
  }

  says(more: Partial<VmStatus>, outcome?: 'failed'): void {
    const { name, uid, assignment, generation, restarts, revision } = this.db;
    const seen = { reason: '', message: '', sinceMs: 1, observedGeneration: generation, observedRestarts: restarts };
    const gate = outcome && { gate: { generation: revision?.generation ?? 1, outcome, message: 'no build' } };
    const status = { phase: 'running', ...seen, ...more } as const;
    this.apply({
      type: 'vmReport',
      hostId: 1,
      reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status, ...gate }],
    });
  }
}

const UPDATES: Record<string, [Fields, string[]]> = {
  'without its first network': [inline([on('b')]), ['0 on b']],
  'with another network': [inline([on('c'), on('b')]), ['1 on b', '0 on c']],
  'with its networks in another order': [inline([on('b'), on('a')]), ['1 on a', '0 on b']],
  'with user networking': [inline([{ type: 'user' }]), []],
  'with another port in the guest': [inline([on('a'), on('b')], 81), ['0 on a', '1 on b']],
};

for (const [title, [fields, taps]] of Object.entries(UPDATES)) {
  t.test(`a guest keeps its taps, names and ports until it restarts ${title}`, async (t) => {
    const cluster = new Running(inline([on('a'), on('b')]));
    const before = cluster.setUp;
    t.equal(before.ports.length, 1);
    cluster.change(fields);
    t.same(cluster.setUp, before);
    cluster.says({ ...OLD, currentRunner: '/new' });
    t.same(cluster.setUp, before, 'the build is installed');
    cluster.says(NEW);
    t.same([cluster.taps, cluster.db.runningLinks], [taps, undefined]);
    t.notSame(cluster.setUp, before);
  });
}

t.test('a guest keeps its networks through a failed build and a further update, but not through its end', async (t) => {
  const cluster = new Running(inline([on('a'), on('b')]));
  const before = cluster.setUp;
  cluster.change(inline([on('b')]));
  cluster.says(OLD, 'failed');
  t.same(cluster.setUp, before);
  cluster.change(inline([on('c')]));
  t.same(cluster.setUp, before);
  cluster.says({ phase: 'building' });
  t.same([cluster.taps, cluster.db.runningLinks], [['0 on c'], undefined]);
});

t.test('a guest keeps its networks if the report of its start comes after the update', async (t) => {
  const cluster = new Running(inline([on('a')]));
  cluster.says({ phase: 'building' });
  cluster.change(inline([on('b')]));
  t.same(cluster.taps, ['0 on b']);
  cluster.says({ ...OLD, observedGeneration: 1 });
  t.same(cluster.taps, ['0 on a']);
  cluster.says(NEW);
  t.same(cluster.taps, ['0 on b']);
});

for (const [first = '', second = ''] of ['bc', 'ac', 'ba']) {
  for (const isStopSeen of [false, true]) {
    t.test(
      `a guest that restarts from a to ${first} has that network, also after an update to ${second}`,
      async (t) => {
        const cluster = new Running(inline([on('a')]));
        cluster.change(inline([on(first)]));
        const { generation } = cluster.db;
        const between = {
          observedGeneration: generation,
          built: { generation, runner: '/one', pins: [], rebuilds: 1 },
        };
        cluster.change(inline([on(second)]));
        t.same(cluster.taps, ['0 on a']);
        if (isStopSeen) cluster.says({ ...between, phase: 'starting' });
        cluster.says({ ...between, pid: 9, bootedRunner: '/one', currentRunner: '/one' });
        t.same(cluster.taps, [`0 on ${first}`]);
        cluster.says(NEW);
        t.same([cluster.taps, cluster.db.runningLinks], [[`0 on ${second}`], undefined]);
      },
    );
  }
}

t.test('an update that changes no interface records nothing', async (t) => {
  const cluster = new Running(inline([on('a')]));
  cluster.change(inline([on('a')]));
  t.equal(cluster.db.runningLinks, undefined);
});

t.test("a flake's guest keeps its tap while a build with another one is made", async (t) => {
  const cluster = new Running(flake('a'), withTap('old'));
  cluster.change(flake('a'));
  cluster.says({ ...OLD, ...withTap('new') });
  t.same(cluster.taps, ['old on a']);
  cluster.change(flake('b'));
  t.same(cluster.taps, ['old on a']);
  cluster.says(NEW);
  t.same(cluster.taps, ['new on b']);
});

t.test("a flake's guest gets its new network without a restart if its runner stays", async (t) => {
  const cluster = new Running(flake('a'), withTap('tap'));
  cluster.change(flake('b'));
  t.same(cluster.taps, ['tap on a']);
  cluster.says({ ...OLD, built: { generation: cluster.db.generation, runner: '/old', pins: [], rebuilds: 1 } });
  t.same(cluster.taps, ['tap on b']);
});

t.test('a port hides its client only from a guest that could answer past the host', async (t) => {
  const hides = (...interfaces: Interface[]) => new Running(inline(interfaces)).setUp.ports[0]?.hasOtherRoutes === true;
  t.same([hides(on('a')), hides(on('a'), on('b')), hides(on('a'), { type: 'tap' })], [false, false, true]);
});

t.test('what a host reports of its networks is a warning until it ends', async (t) => {
  const cluster = new Running(inline([on('a')]));
  const { addresses = [], settings, facts } = cluster.state.host(1) ?? {};
  if (settings === undefined || facts === undefined) throw new Error('n1 has not reported');
  const messages = () =>
    warningsOf(cluster.state, 0).flatMap((one) => (one.code === 'NetworkBroken' ? one.message : []));
  const networkProblems = [{ message: 'no names' }, { network: 'b', message: 'no vxlan' }];
  cluster.apply({ type: 'hostReport', hostId: 1, addresses, settings, facts: { ...facts, networkProblems } });
  t.same(messages(), ['no names', 'network b does not work on it: no vxlan']);
  const of = (name: string, bridge?: string) => problemsOfNetwork(cluster.state.host(1)?.facts, name, bridge);
  t.same([of('a'), of('b'), of('home', 'br0')], [['no names'], ['no names', 'no vxlan'], []]);
  cluster.apply({ type: 'hostReport', hostId: 1, addresses, settings, facts });
  t.same(messages(), []);
});
