import t from 'tap';
import { standbyView } from '../forecast/standby.ts';
import { StandbyWorker } from '../host/standby/worker.ts';
import { applyConfState } from '../machine/apply.ts';
import { SampleCluster, sampleFacts } from '../machine/sample.ts';
import type { HostFacts } from '../model/host/host.ts';
import { buildGeneration, type Vm, type VmSpecInput } from '../model/vm/vm.ts';
import { explainPlacement } from '../scheduler/explain.ts';
import { schedule } from '../scheduler/schedule.ts';
import { StandbyControl } from './standby.ts';
import { conf } from './test-lab.ts';

const FULL = { reason: 'OverLimit', message: 'is full' };

/** Hosts n1, n2 and so on, and their leader's controller. */
class Lab extends SampleCluster {
  readonly #control = new StandbyControl();
  #nowMs = 0;

  constructor(hosts: number, facts: Readonly<Record<string, Partial<HostFacts>>> = {}) {
    super();
    const others = Array.from({ length: hosts - 1 }, (_, at) => at + 2);
    for (const id of others) this.join(`n${id}`);
    for (const host of [...this.state.hosts()]) this.state.put({ ...host, facts: sampleFacts(facts[host.name]) });
    applyConfState(this.state, this.state.index + 1, conf([1], others));
  }

  vm(name: string): Vm {
    const vm = this.state.vm(name);
    if (vm === undefined) throw new Error(`no VM ${name}`);
    return vm;
  }

  /** Creates a VM that is built and runs. */
  run(name: string, spec: Partial<VmSpecInput> = {}, hostId = 1): void {
    this.create(name, spec);
    this.assign(name, hostId);
    this.built(name, `/nix/store/${name}`);
  }

  built(name: string, runner: string): void {
    const vm = this.vm(name);
    const built = { runner, pins: [], generation: buildGeneration(vm), rebuilds: vm.revision?.rebuilds ?? 0 };
    const { hostId = 0, epoch = 0 } = vm.assignment ?? {};
    const status = { ...vm.status, phase: 'running', built } as const;
    this.apply({ type: 'vmReport', hostId, reports: [{ name, uid: vm.uid, epoch, status }] });
  }

  /** Runs the controller for a while. Returns how many entries it has written. */
  settle(): number {
    const { index } = this.state;
    for (let step = 0; step < 30; step++) {
      this.#nowMs += 100;
      for (const decision of this.#control.plan(this.state, this.#nowMs, { inFlight: new Set() })) {
        if (decision.type === 'command') this.apply(decision.command);
      }
    }
    return this.state.index - index;
  }

  /** The standby hosts of a VM, once the controller has settled. */
  hosts(name: string): number[] {
    this.settle();
    return this.vm(name).standbyHosts?.map(({ hostId }) => hostId) ?? [];
  }

  report(name: string, hostId: number, problem?: typeof FULL): void {
    const { uid, status } = this.vm(name);
    this.apply({ type: 'standbyReport', hostId, reports: [{ name, uid, runner: status.built?.runner, problem }] });
  }

  lose(name: string): void {
    const { uid, assignment } = this.vm(name);
    const { hostId = 0, epoch = 0 } = assignment ?? {};
    this.apply({ type: 'hostReachable', hostId, reachable: false });
    this.apply({ type: 'vmFailover', name, uid, hostId, epoch, term: 1 });
  }
}

t.test('only VMs that may fail over get hosts, and only hosts that could run them', async (t) => {
  const lab = new Lab(5, { n2: { system: 'aarch64-linux' }, n3: { system: 'aarch64-linux' } });
  lab.run('web');
  lab.run('stays', { failover: 'stay' });
  lab.run('pinned', { failover: 'restart', placement: { host: 'n1' } });
  lab.run('data', { failover: 'restart', source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } });
  t.same(lab.hosts('web'), [4, 5]);
  for (const name of ['stays', 'pinned', 'data']) {
    t.same([lab.hosts(name), standbyView(lab.state, lab.vm(name))], [[], undefined], name);
  }
  lab.apply({ type: 'vmSetPower', name: 'web', power: 'stopped' });
  t.same(lab.hosts('web'), []);
  t.equal(lab.state.indexes.standbyOn(4).size, 0);
});

t.test('the VMs of a host are spread over the others in a few entries, and then nothing is written', async (t) => {
  const lab = new Lab(6, { n1: { vcpu: 50, memoryMib: 65_536 } });
  for (let n = 0; n < 50; n++) lab.run(`vm${n}`);
  t.equal(lab.settle(), 1);
  const counts = [2, 3, 4, 5, 6].map((id) => lab.state.indexes.standbyOn(id).size);
  t.ok(Math.min(...counts) > 10 && Math.max(...counts) < 30, counts.join());
  t.equal(lab.settle(), 0);
});

t.test('a choice stays while one of its hosts would take the VM', async (t) => {
  const lab = new Lab(5);
  lab.run('web');
  const [a = 0, b = 0] = lab.hosts('web');
  for (const id of [a, b]) lab.report('web', id);
  lab.apply({ type: 'hostReachable', hostId: a, reachable: false });
  t.same(lab.hosts('web'), [a, b]);
  lab.run('big', { vcpu: 8, failover: 'stay' }, b);
  const added = lab.hosts('web').filter((id) => id !== a && id !== b);
  t.equal(added.length, 1, 'the full host keeps its copy until a third one has it');
  lab.report('web', added[0] ?? 0);
  t.equal(lab.hosts('web').length, 2);
  t.ok(lab.hosts('web').includes(added[0] ?? 0));
});

t.test('hosts that refuse are not chosen again and again, and the user is told', async (t) => {
  const lab = new Lab(4);
  lab.run('web');
  for (let round = 0; round < 3; round++) for (const id of lab.hosts('web')) lab.report('web', id, FULL);
  t.same(lab.hosts('web'), [2, 3, 4]);
  t.match(lab.state.lastEvent, { reason: 'NoStandby', severity: 'warning', message: /n\d is full$/ });
  t.match(standbyView(lab.state, lab.vm('web')), {
    ready: { length: 0 },
    warning: 'n2 is full; n3 is full; n4 is full',
  });
  t.equal(lab.settle(), 0);
});

t.test('after an update no host is ready until it has the new runner', async (t) => {
  const lab = new Lab(2);
  lab.run('web');
  lab.report('web', lab.hosts('web')[0] ?? 0);
  const view = () => standbyView(lab.state, lab.vm('web'));
  t.same(view(), { ready: ['n2'], others: [], warning: null });
  lab.apply({ type: 'vmUpdate', name: 'web', spec: lab.vm('web').spec, rebuild: true });
  t.same([lab.hosts('web'), view()?.warning], [[2], 'it is not built yet']);
  lab.built('web', '/nix/store/next');
  t.equal(view()?.warning, 'n2 is copying the runner');
  lab.report('web', 2);
  t.same(view()?.ready, ['n2']);
});

t.test('VMs that must be near each other have the same standby hosts', async (t) => {
  const lab = new Lab(9);
  lab.run('db', { labels: { app: 'db' } });
  lab.run('api', { placement: { near: ['app=db'] } });
  t.same(lab.hosts('api'), lab.hosts('db'));
});

t.test('a failover goes to a ready host that fits, although others are emptier', async (t) => {
  for (const strategy of ['most-available', 'round-robin'] as const) {
    const lab = new Lab(5);
    lab.run('web', { placement: { strategy } });
    const ready = lab.hosts('web').at(-1) ?? 0;
    lab.report('web', ready);
    lab.run('half', { vcpu: 4, failover: 'stay' }, ready);
    lab.lose('web');
    const [command] = schedule(lab.state, 2);
    t.match(command, { type: 'vmAssign', hostId: ready, weighing: { parts: [strategy, 'has its runner'] } });
    t.equal(explainPlacement(lab.state, lab.vm('web')).choice, `n${ready}`);
    lab.run('rest', { vcpu: 4, failover: 'stay' }, ready);
    const [other] = schedule(lab.state, 2);
    t.ok(other?.type === 'vmAssign' && other.hostId !== ready, 'a full host is no choice');
  }
});

t.test('a host cancels a copy as soon as it learns that the VM needs another runner', async (t) => {
  const lab = new Lab(2);
  lab.run('web');
  t.same(lab.hosts('web'), [2]);
  const calls: string[] = [];
  const standby = { perform: () => calls.push('perform'), cancel: () => calls.push('cancel') };
  const worker = new StandbyWorker({ id: 2, ports: { standby, journal: {} as never }, offer: () => undefined });
  const turn = { state: lab.state, current: true, nowMs: 0 };
  worker.handle({ type: 'standbyObserved', held: [] }, 0);
  worker.run(turn);
  worker.run(turn);
  t.same(calls, ['perform']);
  lab.built('web', '/nix/store/other');
  worker.run(turn);
  t.same(calls, ['perform', 'cancel'], 'without a tick');
});
