import t from 'tap';
import { applyConfState } from '../machine/apply.ts';
import type { Command } from '../machine/command.ts';
import { checkInvariants } from '../machine/invariants.ts';
import type { RolloutControl, RolloutReport } from '../machine/rollout/commands.ts';
import { nextTurn } from '../machine/rollout/turns.ts';
import { sampleSpec } from '../machine/sample.ts';
import { sampleRolloutSpec, sampleSystem } from '../machine/sample-rollout.ts';
import type { HostSettings } from '../model/host/host.ts';
import { moveOf } from '../model/move/move.ts';
import type { RolloutSpec } from '../model/rollout/rollout.ts';
import type { VmPhase, VmStatus } from '../model/vm/vm.ts';
import { planRebalance } from '../scheduler/rebalance.ts';
import { drainProgress } from './drain-progress.ts';
import { planMoves } from './moves.ts';
import { Rollouts } from './rollouts.ts';
import { conf, MembershipLab, NOW } from './test-lab.ts';
import { planSets } from './vm-sets.ts';

function must<T>(value: T | undefined | null): T {
  if (value === undefined || value === null) throw new Error('it is missing');
  return value;
}

/** A cluster with a leader, in which the test plays the hosts. */
class Lab extends MembershipLab {
  readonly #rollouts = new Rollouts();
  #nowMs = NOW;

  /** A set `web` with a ready member on each of `places`. */
  constructor(places: readonly number[], hosts: readonly Partial<HostSettings>[] = [{}, {}, {}]) {
    super(hosts, hosts.length === 3 ? conf([1, 2, 3]) : conf([1], hosts.length === 2 ? [2] : []));
    const limits = { replicas: places.length, maxUnavailable: 1, onFailure: 'pause' } as const;
    this.cluster.apply({ type: 'vmSetCreate', name: 'web', uid: 'web', template: sampleSpec(), ...limits });
    for (const _ of places)
      for (const one of planSets(this.state)) if (one.type === 'command') this.cluster.apply(one.command);
    places.forEach((hostId, at) => {
      this.cluster.assign(`web-${at}`, hostId);
      this.report(`web-${at}`, 'running');
    });
  }

  get state() {
    return this.cluster.state;
  }

  get rollout() {
    return must(this.state.table('rollout').get('r'));
  }

  get moving(): string[] {
    return [...this.state.indexes.moving].sort();
  }

  part(hostId: number) {
    return must(this.state.table('rollouthost').get(`r.${hostId}`));
  }

  report(name: string, phase: VmPhase, more: Partial<VmStatus> = {}): void {
    const { uid, assignment, status } = must(this.state.vm(name));
    const { hostId, epoch } = must(assignment);
    const reports = [{ name, uid, epoch, status: { ...status, phase, ...more } }];
    this.cluster.apply({ type: 'vmReport', hostId, reports });
  }

  /** Lets the leader act until it has nothing to do, `afterMs` from now. */
  lead(afterMs = 0): void {
    this.#nowMs += afterMs;
    const heard = { lastHeardMs: this.#nowMs };
    const view = this.view({ 2: heard, 3: heard });
    for (let round = 0; round < 20; round++) {
      const decisions = [...planMoves(this.state, view), ...this.#rollouts.plan(this.state, this.#nowMs, view)];
      if (decisions.length === 0) return;
      for (const one of decisions) if (one.type === 'command') this.cluster.apply(one.command);
      const [broken] = checkInvariants(this.state);
      if (broken !== undefined) throw new Error(broken);
    }
    throw new Error('the leader does not come to rest');
  }

  /** The target builds the VM, and its host removes it if it may. */
  move(name: string): void {
    const vm = must(this.state.vm(name));
    const { index, targetId } = must(moveOf(vm));
    this.cluster.apply({ type: 'vmMoveBuilt', name, uid: vm.uid, index, hostId: must(targetId) });
    this.cluster.apply({ type: 'vmRemoved', name, uid: vm.uid, ...must(vm.assignment), moveIndex: index });
    this.report(name, this.state.vm(name)?.assignment?.hostId === targetId ? 'starting' : 'running');
  }

  drain(name: string, mode: 'drain' | 'evacuate' = 'drain'): void {
    this.cluster.apply({ type: 'hostDrain', name, mode, parallel: 4 });
    this.lead();
  }

  /** Starts a rollout of a new kernel. */
  roll(spec: Partial<RolloutSpec> = {}, hosts?: string[]): void {
    const all = sampleRolloutSpec({ drainSeconds: 600, ...spec });
    this.cluster.apply({ type: 'rolloutCreate', name: 'r', spec: all, plan: false, ...(hosts && { hosts }) });
    const systems = { from: sampleSystem('old'), to: sampleSystem('new') };
    for (const id of this.rollout.hosts)
      this.tell(id, { type: 'built', ...systems, way: 'reboot', changes: '', unchanged: false });
    this.lead();
  }

  tell(hostId: number, report: RolloutReport): void {
    this.cluster.apply({ type: 'rolloutReport', name: 'r', createdIndex: this.rollout.createdIndex, hostId, report });
  }

  control(step: RolloutControl): Command {
    return { type: 'rolloutControl', name: 'r', createdIndex: this.rollout.createdIndex, step };
  }

  ask(action: 'pause' | 'resume' | 'abort', back = false): void {
    this.cluster.apply({ type: 'rolloutSet', name: 'r', action, back });
    this.lead();
  }

  rebooted(hostId: number): void {
    this.tell(hostId, { type: 'ended', token: must(this.part(hostId).token), kept: true, message: '' });
    this.lead();
  }

  /** Moves a VM, whose guest then gets ready. */
  arrive(name: string): void {
    this.move(name);
    this.report(name, 'running');
    this.lead();
  }

  get why(): string {
    const next = nextTurn(this.state, this.rollout, 1, { lost: [], soaking: new Set() });
    return 'why' in next ? next.why : '';
  }
}

t.test('a drain moves the next VM of a set when the last one is ready', async (t) => {
  const lab = new Lab([2, 2]);
  lab.drain('n2');
  t.same(lab.moving, ['web-0']);
  const { uid, assignment } = must(lab.state.vm('web-1'));
  const move = { type: 'vmMove', name: 'web-1', uid, epoch: must(assignment).epoch, targetId: 3 } as const;
  for (const cause of ['drain', 'rebalance'] as const) {
    t.match(lab.cluster.apply({ ...move, cause }), {
      error: { code: 'N3X_REFUSED', message: /set web may have 1 VM/ },
    });
  }
  lab.move('web-0');
  lab.lead();
  t.same(lab.moving, []);
  const host = must(lab.state.host(2));
  t.same([host.drain?.outcome, host.drain?.message], [undefined, 'waits for set web']);
  t.match(drainProgress(lab.state, host, 0).vms, [
    { name: 'web-0', state: 'moving', hasLeft: true },
    { state: 'waiting', text: /set web .* web-0 is moving or not ready/ },
  ]);
  lab.report('web-0', 'running');
  lab.report('web-0', 'unhealthy');
  lab.lead();
  t.match(lab.state.host(2)?.drain, { outcome: 'stuck', message: /web-1 waits, because set web/ });
  lab.report('web-0', 'running');
  lab.lead();
  t.same(lab.moving, ['web-1']);
});

t.test('an evacuation, and a VM that is not ready anyway, do not wait for the set', async (t) => {
  const evacuated = new Lab([2, 2]);
  evacuated.drain('n2', 'evacuate');
  t.same(evacuated.moving, ['web-0', 'web-1']);
  const ill = new Lab([2, 2]);
  ill.report('web-1', 'unhealthy');
  ill.drain('n2');
  t.same(ill.moving, ['web-1']);
});

t.test('a move is cancelled if another member has failed during its build', async (t) => {
  const lab = new Lab([2, 3]);
  lab.drain('n2');
  lab.report('web-1', 'failed');
  lab.move('web-0');
  t.match(lab.state.vm('web-0'), { assignment: { hostId: 2 } });
  t.same(lab.moving, []);
});

t.test('a plan moves no more VMs of a set than it can spare', async (t) => {
  t.equal(planRebalance(new Lab([2, 2, 2]).state, 10).moves.length, 1);
});

t.test('a pause holds for a host that is draining', async (t) => {
  const lab = new Lab([2]);
  lab.roll();
  t.same(lab.moving, ['web-0']);
  lab.ask('pause');
  t.same([lab.moving, lab.part(2).step], [[], 'draining']);
  t.match(lab.cluster.apply(lab.control({ type: 'drained', hostId: 2, lost: [] })), { error: { code: 'N3X_REFUSED' } });
  lab.ask('resume');
  lab.arrive('web-0');
  t.equal(lab.part(2).step, 'switching');
  lab.rebooted(2);
  t.equal(lab.state.host(2)?.cordonedSinceMs, undefined, 'the rollout ends its own cordon');
});

t.test('the time that a VM waits for its predecessors does not count as its boot', async (t) => {
  const lab = new Lab([1, 2, 3]);
  lab.roll();
  lab.move('web-1');
  lab.report('web-1', 'starting', { reason: 'WaitsForVm' });
  lab.lead();
  lab.lead(200_000);
  lab.report('web-1', 'starting', { reason: '' });
  lab.lead();
  lab.lead(120_000);
  t.equal(lab.rollout.state, 'running');
  lab.lead(1);
  t.match(lab.rollout, { state: 'paused', message: /not ready again in time/ });
});

t.test('a system on which no guest gets ready costs one VM, and pauses the rollout', async (t) => {
  const lab = new Lab([1, 2, 3]);
  lab.roll();
  lab.move('web-1');
  lab.lead();
  t.equal(lab.part(2).step, 'draining', 'the host waits for the VM that has left it');
  lab.report('web-1', 'running');
  lab.lead();
  lab.rebooted(2);
  lab.move('web-1');
  lab.lead();
  t.equal(lab.why, 'VM web-1 on n2 is not ready again');
  t.match(lab.cluster.apply(lab.control({ type: 'begin', hostId: 3, lost: [] })), { error: { code: 'N3X_REFUSED' } });
  lab.lead(120_000);
  t.equal(lab.rollout.state, 'running');
  lab.lead(1);
  t.match(lab.rollout, { state: 'paused', message: /^VM web-1 on n2 is not ready again in time/ });
  lab.report('web-1', 'running');
  lab.report('web-1', 'unhealthy');
  lab.ask('resume');
  t.same([lab.part(3).step, lab.moving], ['draining', []], 'the set still keeps its limit');
  lab.lead(120_001);
  t.match(lab.rollout, { state: 'paused', message: /^n3 cannot reboot, because set web/ });
  lab.ask('abort', true);
  t.same([lab.part(3).step, lab.part(2).step, lab.moving], ['skipped', 'draining', ['web-1']]);
});

t.test('a canary without VMs gets one from a later host', async (t) => {
  const lab = new Lab([3]);
  lab.roll({ canary: 1 });
  lab.rebooted(2);
  t.match(lab.state.vm('web-0')?.moving, { targetId: 2 });
  t.equal(lab.part(3).step, 'ready');
  lab.arrive('web-0');
  t.equal(lab.part(3).step, 'switching');
});

t.test('a reboot with more VMs than their set can spare needs a user, unless the host is alone', async (t) => {
  const lab = new Lab([2, 2]);
  lab.roll({ drainSeconds: 0 }, ['n2']);
  t.match(lab.why, /web-0, web-1 would stop together/);
  lab.lead(120_001);
  t.equal(lab.rollout.state, 'paused');
  lab.ask('resume');
  t.equal(lab.part(2).step, 'switching');
  const alone = new Lab([1, 1], [{}]);
  alone.roll();
  t.equal(alone.part(1).step, 'switching');
});

t.test('the only vote moves before its host begins', async (t) => {
  const lab = new Lab([], [{}, {}]);
  lab.roll({}, ['n1']);
  t.equal(lab.why, 'n1 is the only voter: its vote moves to another host first');
  t.match(lab.cluster.apply(lab.control({ type: 'begin', hostId: 1, lost: [] })), { error: { code: 'N3X_REFUSED' } });
  const change = (voters: number[], learners: number[]): void => {
    lab.confState = conf(voters, learners);
    applyConfState(lab.state, lab.state.index + 1, lab.confState);
  };
  t.same(lab.plan({}, { inFlight: new Set(['rollout/other']) }), []);
  t.same(lab.plan(), ['addVoter 2']);
  change([1, 2], []);
  t.same(lab.plan(), ['transfer 2']);
  t.same(lab.plan({}, { selfId: 2 }), ['addLearner 1']);
  change([2], [1]);
  lab.lead();
  t.equal(lab.part(1).step, 'switching');
  const withAgent = new Lab([], [{}, { role: 'agent' }]);
  withAgent.roll({}, ['n1']);
  t.match(withAgent.why, /agents cannot take its vote/);
  t.same(withAgent.plan(), []);
});

/** VMs of no set, which run on n1. n2 is cordoned, so they can only go to n3. */
function onN1(...names: string[]): Lab {
  const lab = new Lab([2]);
  lab.cluster.apply({ type: 'hostSet', name: 'n2', cordoned: true });
  for (const name of names) {
    lab.cluster.apply({ type: 'vmCreate', name, uid: name, spec: sampleSpec(), power: 'running' });
    lab.cluster.assign(name, 1);
    lab.report(name, 'running');
  }
  return lab;
}

const NO_START = { reason: 'StartFailed', message: 'no hypervisor' };

t.test('a drain is done when its VMs have started', async (t) => {
  const lab = onN1('a');
  const drain = () => must(lab.state.host(1)?.drain);
  lab.drain('n1');
  lab.move('a');
  lab.lead();
  t.equal(drain().outcome, undefined);
  const note = { type: 'hostDrainNote', hostId: 1, index: drain().index, outcome: 'drained', message: '' } as const;
  t.match(lab.cluster.apply(note), { error: { code: 'N3X_CONFLICT' } });
  lab.report('a', 'failed', NO_START);
  lab.lead();
  t.same(lab.moving, ['a']);
  lab.report('a', 'running', { pid: 7 });
  lab.lead();
  t.same([lab.moving, drain().outcome], [[], 'drained'], 'it has come up after all');
});

t.test('a VM that does not come up goes back, and the drain says why', async (t) => {
  const lab = onN1('a');
  const goesBack = (phase: VmPhase) => {
    lab.move('a');
    lab.report('a', phase, NO_START);
    lab.lead();
    lab.move('a');
    lab.report('a', 'running');
    lab.lead();
    t.same([lab.moving, lab.state.vm('a')?.assignment?.hostId], [[], 1], phase);
  };
  lab.drain('n1');
  goesBack('failed');
  t.match(lab.state.host(1)?.drain, { outcome: 'stuck', message: /did not come up on n3: .* vm migrate a --to n3/ });
  lab.cluster.apply({ type: 'hostUndrain', name: 'n1' });
  const epoch = must(lab.state.vm('a')?.assignment).epoch;
  lab.cluster.apply({ type: 'vmMove', name: 'a', uid: 'a', epoch, cause: 'migrate', targetId: 3 });
  goesBack('unhealthy');
});

t.test('a drain is not complete while a VM may still go back', async (t) => {
  for (const isMigrated of [false, true]) {
    const lab = onN1('a');
    const epoch = must(lab.state.vm('a')?.assignment).epoch;
    if (isMigrated) lab.cluster.apply({ type: 'vmMove', name: 'a', uid: 'a', epoch, cause: 'migrate', targetId: 3 });
    lab.drain('n1');
    lab.move('a');
    lab.report('a', 'starting', { pid: 7 });
    lab.lead();
    t.equal(lab.state.host(1)?.drain?.outcome, undefined);
    if (isMigrated) lab.report('a', 'running', { pid: 7 });
    else
      lab.report('a', 'stopped', {
        reason: 'Exited',
        halt: { phase: 'stopped', reason: 'Exited', message: '', generation: 1, restarts: 0 },
      });
    lab.lead();
    t.equal(lab.state.host(1)?.drain?.outcome, 'drained');
  }
});

t.test('a VM that was not ready before does not go back, and holds up the drain', async (t) => {
  const lab = onN1('a');
  lab.report('a', 'unhealthy');
  lab.drain('n1');
  lab.move('a');
  lab.report('a', 'failed', NO_START);
  lab.lead();
  const drain = () => must(lab.state.host(1)?.drain);
  t.match(drain(), { outcome: 'stuck', message: /^a does not start on n3 \(StartFailed: no hypervisor\)$/ });
  t.match(drainProgress(lab.state, must(lab.state.host(1)), 0), {
    moved: 0,
    stuck: 1,
    vms: [{ name: 'a', state: 'stuck', to: 'n3', hasLeft: true }],
  });
  lab.report('a', 'starting', { pid: 7 });
  lab.lead();
  t.equal(drain().outcome, 'drained');
});

t.test(
  'a guest that crashes after it was unhealthy, was not running, or is stopped by its user holds up no drain',
  async (t) => {
    const lab = onN1('crashes', 'down', 'stopped');
    lab.report('crashes', 'unhealthy');
    lab.report('down', 'failed', NO_START);
    lab.drain('n1');
    for (const name of lab.moving) lab.move(name);
    lab.report('crashes', 'failed', { reason: 'Exited' });
    lab.report('down', 'failed', NO_START);
    lab.report('stopped', 'failed', NO_START);
    lab.cluster.apply({ type: 'vmSetPower', name: 'stopped', power: 'stopped' });
    lab.lead();
    t.equal(lab.state.host(1)?.drain?.outcome, 'drained');
  },
);

t.test('a host on which a moved VM fails gets no other running VM', async (t) => {
  const lab = onN1('a', 'b', 'c');
  lab.cluster.apply({ type: 'hostDrain', name: 'n1', mode: 'drain', parallel: 2 });
  lab.lead();
  lab.move('a');
  lab.lead();
  t.same(lab.moving, ['b'], 'a keeps its turn until it starts');
  lab.report('a', 'failed', NO_START);
  lab.move('b');
  lab.lead();
  t.same([lab.moving, lab.state.vm('b')?.assignment?.hostId], [['a'], 1]);
  const { uid, assignment } = must(lab.state.vm('c'));
  const moves = [{ name: 'c', uid, epoch: must(assignment).epoch, targetId: 3 }];
  t.match(lab.cluster.apply({ type: 'clusterRebalance', moves }), { error: { code: 'N3X_REFUSED' } });
  lab.cluster.apply({ type: 'hostUndrain', name: 'n1' });
  lab.cluster.apply({ type: 'vmCreate', name: 'd', uid: 'd', spec: sampleSpec(), power: 'running' });
  lab.cluster.assign('d', 1);
  t.same(planRebalance(lab.state, 10).moves, []);
  lab.drain('n1');
  lab.move('a');
  lab.report('a', 'running');
  lab.lead();
  t.same(lab.moving, [], 'nor after that VM has gone back');
  t.match(lab.state.host(1)?.drain, { outcome: 'stuck', message: /n3 gets no running VM, because a did not come up/ });
  const epoch = must(lab.state.vm('a')?.assignment).epoch;
  lab.cluster.apply({ type: 'vmMove', name: 'a', uid: 'a', epoch, cause: 'migrate', targetId: 3 });
  lab.move('a');
  lab.report('a', 'running');
  lab.lead();
  t.same(lab.moving, ['b', 'c', 'd']);
});
