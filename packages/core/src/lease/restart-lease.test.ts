import t from 'tap';
import type { Command } from '../machine/command.ts';
import { SampleCluster } from '../machine/sample.ts';
import { HostLease } from './host-lease.ts';
import { awaitsVoteMove, longLeaseCause } from './planned-work.ts';
import { RestartLease } from './restart-lease.ts';

/** Host 1 with a lease until 6,000, and what its run proposes. */
function lab() {
  const cluster = new SampleCluster();
  const lease = new HostLease('b1');
  const hold = (sequence: number, nowMs: number): void => {
    lease.renew(nowMs);
    lease.granted({ type: 'leaseGrant', bootId: 'b1', sequence, index: 1, durationMs: 5_000, renewMs: 1_500 });
    lease.deadlineToArm(99, nowMs);
    lease.armed(nowMs + 5_000, null);
  };
  hold(1, 1_000);
  const restart = new RestartLease(1, 'b1');
  const proposed: Command[] = [];
  const run = (nowMs: number, isNeeded = true) => {
    const propose = (_key: string, command: Command): void => void proposed.push(command);
    restart.run({ state: cluster.state, voters: [], work: undefined, lease, isNeeded, nowMs, current: true, propose });
    return restart.state;
  };
  return { cluster, lease, restart, proposed, run, hold };
}

t.test('the longer lease is counted from before it was asked for, and holds once the watchdog is armed', (t) => {
  const { cluster, lease, restart, proposed, run, hold } = lab();
  t.equal(run(2_000), 'none');
  restart.ask(2_000);
  t.equal(run(2_500), 'waiting');
  t.same(proposed, [{ type: 'hostRestarting', hostId: 1, bootId: 'b1' }]);
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b1' });
  t.equal(run(3_000), 'waiting');
  t.equal(lease.deadlineToArm(index - 1, 3_000), undefined, 'not before the state holds it');
  t.equal(lease.deadlineToArm(index, 3_000), 2_000 + 56_490);
  t.equal(run(3_100), 'waiting');
  lease.armed(58_490, null);
  t.equal(run(3_200), 'held');
  hold(2, 3_300);
  t.equal(lease.untilMs, 58_490, 'an ordinary lease that is granted later does not shorten it');
  restart.ask(9_000);
  t.equal(run(9_000), 'held');
  t.equal(proposed.length, 1);
  t.end();
});

t.test('a watchdog that does not arm ends it', (t) => {
  const { cluster, lease, restart, run } = lab();
  restart.ask(2_000);
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b1' });
  run(2_100);
  const deadlineMs = lease.deadlineToArm(index, 2_200) ?? 0;
  lease.armed(deadlineMs, 'no such unit');
  t.equal(run(2_300), 'failed');
  t.end();
});

t.test('there is nothing to ask for without fenced VMs, without a lease, or where the cluster gives none', (t) => {
  const without = lab();
  without.restart.ask(2_000);
  t.equal(without.run(2_000, false), 'unneeded');
  const late = lab();
  late.restart.ask(6_000);
  t.equal(late.run(6_000), 'unneeded');
  const off = lab();
  off.cluster.apply({ type: 'clusterSet', settings: { restartLeaseSeconds: 0 } });
  off.restart.ask(2_000);
  t.equal(off.run(2_000), 'unneeded');
  t.same([...without.proposed, ...late.proposed, ...off.proposed], []);
  t.end();
});

t.test('the run that comes says that it is over once its own lease is armed, or when there is nothing fenced', (t) => {
  const { cluster } = lab();
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b0' });
  const proposed: Command[] = [];
  const restart = new RestartLease(1, 'b1');
  const lease = new HostLease('b1');
  const propose = (_key: string, one: Command): void => void proposed.push(one);
  const look = { state: cluster.state, voters: [], work: undefined, lease, current: true, propose };
  restart.run({ ...look, isNeeded: true, nowMs: 1_000 });
  t.same(proposed, [], 'the watchdog may still be armed for the longer one');
  restart.run({ ...look, current: false, isNeeded: false, nowMs: 1_000 });
  t.same(proposed, [], 'an old state may lack what is fenced here');
  restart.run({ ...look, isNeeded: false, nowMs: 1_000 });
  const over = { type: 'hostRestartOver', hostId: 1, index, cause: 'back' };
  t.same(proposed, [over]);
  lease.renew(1_000);
  lease.granted({ type: 'leaseGrant', bootId: 'b1', sequence: 1, index: 1, durationMs: 5_000, renewMs: 1_500 });
  lease.deadlineToArm(index, 1_100);
  lease.armed(6_000, null);
  restart.run({ ...look, isNeeded: true, nowMs: 1_200 });
  t.same(proposed, [over, over]);
  t.end();
});

t.test('it is not over while the watchdog is armed for what an earlier run was promised', (t) => {
  const { cluster } = lab();
  const { index } = cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b0' });
  const proposed: Command[] = [];
  const restart = new RestartLease(1, 'b1');
  const lease = new HostLease('b1', 50_000);
  lease.renew(1_000);
  lease.granted({ type: 'leaseGrant', bootId: 'b1', sequence: 1, index: 1, durationMs: 5_000, renewMs: 1_500 });
  t.equal(lease.deadlineToArm(index, 1_100, true), 50_000);
  const propose = (_key: string, one: Command): void => void proposed.push(one);
  const look = { state: cluster.state, voters: [], work: undefined, lease, current: true, propose };
  restart.run({ ...look, isNeeded: false, nowMs: 1_100 });
  lease.armed(50_000, null);
  restart.run({ ...look, isNeeded: true, nowMs: 1_200 });
  t.same(proposed, []);
  t.end();
});

t.test('a run that is going itself says nothing of an earlier restart', (t) => {
  const { cluster, restart, proposed, run } = lab();
  restart.ask(2_000);
  cluster.apply({ type: 'hostRestarting', hostId: 1, bootId: 'b0' });
  run(2_000);
  t.match(proposed, [{ type: 'hostRestarting', bootId: 'b1' }]);
  t.end();
});

t.test('the only voter stays until a host that loses the quorum with it has its own lease', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2');
  cluster.members([1], [2]);
  cluster.create('web');
  cluster.assign('web', 2);
  const voter = new RestartLease(1, 'b');
  const other = new RestartLease(2, 'b');
  const run = (id: number, nowMs: number) => {
    const lease = new HostLease('b');
    const restart = id === 1 ? voter : other;
    const { state } = cluster;
    const propose = (_key: string, command: Command) => void cluster.apply(command);
    const work = id === 2 ? longLeaseCause(state, id, [1]) : undefined;
    restart.run({ state, lease, voters: [1], isNeeded: id === 2, work, nowMs, current: true, propose });
    return restart.state;
  };
  voter.ask(0);
  t.same([run(1, 0), run(1, 50), run(1, 100), run(1, 2_000)], ['waiting', 'waiting', 'waiting', 'waiting']);
  run(2, 2_000);
  t.equal(cluster.state.host(2)?.restarting?.cause, 'quorum');
  t.same([run(1, 2_050), run(1, 2_400)], ['waiting', 'unneeded'], 'and has had time to learn of it');
});

t.test('two hosts that shut down while the vote moves stay until one of them votes alone', async (t) => {
  const cluster = new SampleCluster();
  cluster.join('n2');
  cluster.members([1], [2]);
  const waiting = () => [1, 2].filter((id) => awaitsVoteMove(cluster.state, id));
  const shutDown = (hostId: number) =>
    cluster.apply({ type: 'hostRestarting', hostId, bootId: 'b', cause: 'shutdown' });
  shutDown(1);
  t.same(waiting(), [1]);
  cluster.members([1, 2], []);
  shutDown(2);
  t.same(waiting(), [1, 2]);
  cluster.members([1], [2]);
  t.same(waiting(), []);
});

t.test('a restart without VMs is announced too, and is no loss of the host unless it takes too long', async (t) => {
  const { cluster, restart, proposed, run } = lab();
  cluster.join('n2');
  restart.ask(2_000);
  t.equal(run(2_000, false), 'waiting');
  const [index = 0] = proposed.map((command) => cluster.apply(command).index);
  t.same([run(2_100, false), run(2_200, false)], ['waiting', 'unneeded']);
  const told = () => [...cluster.state.events(index)].map(({ reason, severity }) => `${severity} ${reason}`);
  cluster.apply({ type: 'hostReachable', hostId: 1, reachable: false });
  t.same(told(), ['info Restarting', 'info HostAway']);
  cluster.apply({ type: 'hostRestartOver', hostId: 1, index, cause: 'overdue' });
  t.same(told().slice(2), ['warning RestartOverdue', 'warning HostLost']);
});
