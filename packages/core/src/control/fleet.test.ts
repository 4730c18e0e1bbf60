/** The leader's controllers in clusters with hundreds of hosts. */

import t from 'tap';
import { nextSystemStep } from '../host/system/system-change.ts';
import type { RolloutReport } from '../machine/rollout/commands.ts';
import { SAMPLE_START_MS } from '../machine/sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../machine/sample-rollout.ts';
import type { RolloutSpec } from '../model/rollout/rollout.ts';
import type { RolloutStep } from '../model/rollout/rollout-host.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { searchesPerPass } from '../scheduler/effort.ts';
import type { Decision } from './decision.ts';
import { planMoves } from './moves.ts';
import { planPlacement } from './placement.ts';
import { Rollouts } from './rollouts.ts';
import { SnapshotControl } from './snapshots.ts';
import { conf, MembershipLab, NOW } from './test-lab.ts';

const OLD = sampleSystem('old');
const NEW = sampleSystem('new');
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, at) => first + at);

/** Three servers, and agents. */
class Fleet extends MembershipLab {
  readonly state = this.cluster.state;
  readonly rollouts = new Rollouts(16);
  /** The peers were heard at `NOW`, which stays in the future. */
  nowMs = NOW / 2;

  constructor(hosts: number) {
    super(
      range(1, hosts).map((id) => ({ role: id > 3 ? 'agent' : 'server' })),
      conf([1, 2, 3], range(4, hosts)),
    );
    for (const hostId of range(2, hosts)) this.cluster.apply({ type: 'hostReachable', hostId, reachable: true });
  }

  /** Runs one pass of a controller after 100 ms, and gives the number of its decisions. */
  pass(controller: 'rollouts' | typeof planMoves): number {
    this.nowMs += 100;
    const view = this.view({}, { wallMs: SAMPLE_START_MS + this.nowMs });
    const decisions: Decision[] =
      controller === 'rollouts' ? this.rollouts.plan(this.state, this.nowMs, view) : controller(this.state, view);
    for (const one of decisions) if (one.type === 'command') this.cluster.apply(one.command, { atMs: view.wallMs });
    return decisions.length;
  }

  passes(count: number, controller: 'rollouts' | typeof planMoves): number[] {
    return range(1, count).map(() => this.pass(controller));
  }

  start(ids: number[], spec: Partial<RolloutSpec> = {}, name = 'r'): void {
    const hosts = ids.map((id) => `n${id}`);
    this.cluster.apply({
      type: 'rolloutCreate',
      name,
      hosts,
      plan: false,
      spec: sampleRolloutSpec({ maxUnavailable: 1_000, ...spec }),
    });
  }

  report(hostId: number, report: RolloutReport, name = 'r'): void {
    const createdIndex = this.state.table('rollout').get(name)?.createdIndex ?? 0;
    this.cluster.apply({ type: 'rolloutReport', name, createdIndex, hostId, report });
  }

  build(ids: number[], way: 'live' | 'reboot' = 'live', name = 'r'): void {
    for (const id of ids) {
      this.report(id, { type: 'locked', flake: 'path:/etc/nixos' }, name);
      this.report(id, { type: 'built', from: OLD, to: NEW, way, changes: '', unchanged: false }, name);
    }
  }

  keep(id: number): void {
    const token = this.state.table('rollouthost').get(`r.${id}`)?.token ?? 0;
    this.report(id, { type: 'ended', token, kept: true, message: '' });
  }

  at(step: RolloutStep): number[] {
    return [...this.state.table('rollouthost').all()]
      .filter((one) => one.step === step)
      .map(({ hostId }) => hostId)
      .sort((a, b) => a - b);
  }

  /** Creates a VM that needs a host with the label `rack`. */
  vm(name: string, spec: Partial<VmSpecInput> = {}): void {
    this.cluster.create(name, {
      source: { kind: 'inline' },
      ...spec,
      placement: { requireLabels: { rack: 'a' }, ...spec.placement },
    });
  }

  label(ids: number[]): void {
    for (const id of ids) this.cluster.apply({ type: 'hostSet', name: `n${id}`, labels: { rack: 'a' } });
  }
}

t.test('64 hosts build at a time, and the leader waits for all builds', async (t) => {
  const fleet = new Fleet(100);
  const builders = () => range(1, 100).filter((id) => nextSystemStep(fleet.state, id, { running: OLD, next: OLD }));
  fleet.start(range(1, 100));
  t.same(builders(), range(1, 64));
  fleet.build([1]);
  t.same(builders(), range(2, 65));
  fleet.cluster.apply({ type: 'hostReachable', hostId: 9, reachable: false });
  t.ok(builders().includes(66), 'a lost host keeps no place');
  fleet.passes(100, 'rollouts');
  t.same(fleet.at('ready'), [1]);
});

t.test('a server waits 90 ms per agent after any change of the servers', async (t) => {
  const fleet = new Fleet(23);
  const waitedMs = (): number => {
    const began = fleet.nowMs;
    while (fleet.at('switching').length === 0 && fleet.nowMs < began + 9_000) fleet.pass('rollouts');
    return fleet.nowMs - began - 100;
  };
  fleet.start([1, 2, 3, 4]);
  fleet.build([4]);
  t.equal(waitedMs(), 0, 'an agent does not');
  fleet.keep(4);
  fleet.build([1, 2, 3]);
  waitedMs();
  fleet.keep(2);
  t.equal(waitedMs(), 1_800);
  fleet.keep(3);
  fleet.passes(10, 'rollouts');
  fleet.rollouts.clear();
  t.equal(waitedMs(), 1_800, 'with a new leader');
  fleet.keep(1);
  fleet.cluster.apply({ type: 'rolloutSet', name: 'r', action: 'abort', back: true });
  fleet.pass('rollouts');
  t.same(fleet.at('switching'), [4], 'also on the way back');
});

t.test('two rollouts do not take two servers without a vote together', async (t) => {
  const fleet = new Fleet(23);
  for (const id of [4, 5]) {
    fleet.cluster.apply({ type: 'hostSet', name: `n${id}`, role: 'server' });
    fleet.start([id], {}, `r${id}`);
    fleet.build([id], 'live', `r${id}`);
  }
  fleet.passes(50, 'rollouts');
  t.same([fleet.at('switching'), fleet.at('ready')], [[4], [5]]);
  fleet.cluster.apply({ type: 'hostReachable', hostId: 4, reachable: false });
  fleet.passes(20, 'rollouts');
  t.same(fleet.at('ready'), [], 'a dead one holds nothing up');
});

t.test('a server that has drained waits if another one has restarted meanwhile', async (t) => {
  const fleet = new Fleet(23);
  fleet.label([2]);
  fleet.vm('web');
  fleet.cluster.assign('web', 2);
  fleet.start([2], { drainSeconds: 600 });
  fleet.build([2], 'reboot');
  fleet.passes(20, 'rollouts');
  fleet.pass(planMoves);
  for (const reachable of [false, true]) {
    fleet.cluster.apply({ type: 'hostReachable', hostId: 3, reachable });
    fleet.passes(18, 'rollouts');
  }
  t.same(fleet.at('draining'), [2]);
  fleet.pass('rollouts');
  t.same(fleet.at('switching'), [2]);
});

t.test('drains take turns, and no host reboots because of an old note', async (t) => {
  const fleet = new Fleet(300);
  const ids = range(4, 19);
  fleet.label(ids);
  for (const id of ids) {
    for (const number of range(1, 6)) {
      fleet.vm(`v${id}-${number}`);
      fleet.cluster.assign(`v${id}-${number}`, id);
    }
  }
  fleet.start(ids, { drainSeconds: 600 });
  fleet.build(ids, 'reboot');
  fleet.passes(ids.length, 'rollouts');
  t.equal(fleet.pass(planMoves), Math.ceil(searchesPerPass(fleet.state) / 6));
  fleet.pass(planMoves);
  t.same(
    ids.filter((id) => fleet.state.host(id)?.drain?.outcome !== 'stuck'),
    [],
  );
  fleet.label([300]);
  fleet.passes(5, 'rollouts');
  t.same(fleet.at('draining'), ids, 'their VMs fit somewhere by now');
  fleet.cluster.apply({ type: 'hostReachable', hostId: 300, reachable: false });
  fleet.passes(ids.length, 'rollouts');
  t.same(fleet.at('switching'), ids);
});

t.test('VMs that fit nowhere take turns, and hold up no other VM', async (t) => {
  const fleet = new Fleet(300);
  for (const number of range(1, 90))
    fleet.vm(`v${number}`, {
      memoryMib: 256 + number,
      placement: { requireLabels: { rack: number === 70 ? 'a' : 'b' } },
    });
  t.ok(fleet.pass(planPlacement) <= searchesPerPass(fleet.state));
  fleet.passes(4, planPlacement);
  t.ok([...fleet.state.vms()].every(({ status }) => status.reason === 'NoHostFits'));
  fleet.cluster.create('new');
  fleet.pass(planPlacement);
  t.ok(fleet.state.vm('new')?.assignment);
  fleet.label([9]);
  for (let left = 30; left > 0 && fleet.state.waiting.has('v70'); left--) fleet.pass(planPlacement);
  t.equal(fleet.state.vm('v70')?.assignment?.hostId, 9);
});

t.test('scarce room goes to the most important of many new VMs', async (t) => {
  const fleet = new Fleet(300);
  fleet.label(range(4, 43));
  for (const number of range(1, 90)) fleet.vm(`v${number}`, { memoryMib: 10_000, priority: number });
  fleet.passes(5, planPlacement);
  t.same(
    range(1, 90).filter((number) => !fleet.state.waiting.has(`v${number}`)),
    range(51, 90),
  );
});

t.test('a pass over snapshots stops where the pace would drop its decisions, and goes on there', async (t) => {
  const { state } = new Fleet(700);
  for (const number of range(1, 190))
    state.put({ kind: 'snapshot', id: `s${number}`, purpose: 'move', parts: [], holders: [], targets: [] } as never);
  const control = new SnapshotControl();
  const counts = [32, 0, 64, 128].map(
    (room, nowMs) => control.plan(state, nowMs, { wallMs: 0, roomFor: () => room }).length,
  );
  t.same(counts, [32, 0, 64, 94]);
});
