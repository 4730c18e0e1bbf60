import t from 'tap';
import type { Command } from '../machine/command.ts';
import { encodeProposal } from '../machine/proposal-codec.ts';
import { SampleCluster } from '../machine/sample.ts';
import type { VmSpecInput } from '../model/vm/vm.ts';
import { ALONE_MS } from './alone.ts';
import { TestHost, TestWorld } from './test-world.ts';

/** Host 1 has just booted, and hears nobody. `tail` is in its log, but not in its applied state. */
function booted(spec: Partial<VmSpecInput>, tail: readonly Command[] = [], startedGeneration = 1, hosts = 3) {
  const cluster = new SampleCluster();
  for (let id = 2; id <= hosts; id++) cluster.join(`n${id}`);
  cluster.create('dns', spec);
  cluster.assign('dns', 1);
  const { uid = '', assignment, volumes = [] } = cluster.state.vm('dns') ?? {};
  const epoch = assignment?.epoch ?? 0;
  const uids = volumes.map((volume) => volume.uid);
  if (uids.length > 0) cluster.apply({ type: 'volumesCreated', hostId: 1, name: 'dns', uid, epoch, volumes: uids });
  const { index, cluster: { commandFormat: format = 0 } = {} } = cluster.state;
  const confState = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  const entries = tail.map((command, at) => ({
    type: 'normal' as const,
    index: index + 1 + at,
    term: 1,
    data: encodeProposal({ format, requestId: `r${at}`, atMs: 1, command }),
  }));
  const position = { index, term: 1 };
  const stored = { hardState: { term: 1, vote: 0, commit: index }, compacted: position, entries };
  const records = new Map(cluster.state.records());
  const host = new TestHost(new TestWorld(), 1, { ...stored, applied: { ...position, confState }, records }, {});
  const managed = { uid, epoch, builtGeneration: 1, restarts: 0, startedGeneration };
  host.observe([{ name: 'dns', managed, currentRunner: '/nix/store/dns', ready: false }]);
  const mark = { cluster: cluster.state.cluster?.id ?? '', host: 'n1' };
  const found = uids.map((one) => ({ uid: one, pool: 'default', epoch, usedBytes: 0, mark }));
  host.loop.handle({ type: 'volumesObserved', volumes: found, copies: [] });
  let nowMs = 0;
  /** Lets time pass, and returns all actions so far. */
  const run = (ms: number): string[] => {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 50) {
      host.loop.clock(nowMs);
      host.loop.handle({ type: 'tick', nowMs, wallMs: nowMs });
      for (const deadlineMs of host.arms.splice(0))
        host.loop.handle({ type: 'fenceArmed', deadlineMs, outcome: { ok: true } });
      host.loop.flush();
    }
    return host.actions.map(({ action }) => action.type);
  };
  return { host, run };
}

const STAYS = { failover: 'stay' } as const;
const LONG_MS = 2 * ALONE_MS.afterStart;

t.test('a VM that stays starts without a quorum, once the others have had time to object', async (t) => {
  const { run } = booted(STAYS);
  t.same(run(ALONE_MS.afterStart - 100), []);
  t.same(run(1_000), ['start']);
});

t.test('so does one with a volume', async (t) => {
  const volumes = [{ name: 'data', sizeMib: 16, mountPoint: '/data' }];
  t.same(booted({ ...STAYS, source: { kind: 'inline', volumes } }).run(LONG_MS), ['start']);
});

t.test('a host whose cluster was recovered without it starts nothing', async (t) => {
  const { host, run } = booted(STAYS);
  host.loop.handle({ type: 'excluded' });
  host.loop.handle({ type: 'runAlone' });
  t.same(run(LONG_MS), []);
  t.notOk(host.loop.runsAlone);
});

t.test('one refusal holds it back, until that member accepts the host or an operator decides', async (t) => {
  for (const input of [{ type: 'peer', id: 2, connected: true }, { type: 'runAlone' }] as const) {
    const { host, run } = booted(STAYS);
    run(ALONE_MS.afterStart - 100);
    host.loop.handle({ type: 'refused', id: 2 });
    host.loop.handle({ type: 'peer', id: 3, connected: true });
    t.same(run(LONG_MS), []);
    t.notOk(host.loop.status.takenOut);
    host.loop.handle(input);
    t.same(run(1_000), ['start']);
  }
});

t.test('a removed host starts nothing, even after it has heard a leader without a majority', async (t) => {
  const { host, run } = booted(STAYS);
  for (const ms of [100, 4_000]) {
    run(ms);
    host.loop.handle({ type: 'refused', id: 2 });
  }
  t.ok(host.loop.status.takenOut);
  const message = { type: 'MsgHeartbeat', from: 3, to: 1, term: 2, commit: 0, context: '' } as const;
  host.loop.handle({ type: 'peer', id: 3, connected: true });
  host.loop.handle({ type: 'received', from: 3, message: { type: 'raft', message } });
  run(100);
  t.ok(host.loop.status.hasQuorum);
  run(LONG_MS);
  host.loop.handle({ type: 'runAlone' });
  t.same(run(1_000), []);
  t.notOk(host.loop.runsAlone);
});

t.test('an agent of a fleet also waits for its longest pause between two dials', async (t) => {
  const { host, run } = booted(STAYS, [], 1, 100);
  const members = [{ id: 2, peerId: 'n2', addresses: [] }];
  host.loop.handle({ type: 'received', from: 2, message: { type: 'members', index: 1_000, members, isRelayed: true } });
  t.same(run(ALONE_MS.afterStart + 2_900), []);
  t.same(run(1_000), ['start']);
});

t.test('an order that it may have followed before its reboot holds it back, and a report does not', async (t) => {
  t.same(booted(STAYS, [{ type: 'vmSetPower', name: 'dns', power: 'stopped' }]).run(LONG_MS), []);
  t.same(booted(STAYS, [{ type: 'hostReachable', hostId: 2, reachable: false }]).run(LONG_MS), ['start']);
});

t.test('a VM that has never run here waits for the quorum', async (t) => {
  t.same(booted(STAYS, [], 0).run(LONG_MS), []);
});

t.test('a VM that may fail over starts only on the word of an operator', async (t) => {
  const { host, run } = booted({ failover: 'restart' });
  t.same(run(LONG_MS), []);
  host.loop.handle({ type: 'runAlone' });
  t.same(run(1_000), ['start']);
  run(LONG_MS);
  const { nowMs = 0, untilMs = 0 } = host.loop.lease ?? {};
  t.ok(untilMs > nowMs && untilMs < nowMs + 6_000, 'under a lease that is as short as the others');
});

t.test('that word is void while the host has a leader', async (t) => {
  const world = new TestWorld();
  world.run(2_000);
  world.leader.loop.handle({ type: 'runAlone' });
  world.leader.loop.flush();
  t.notOk(world.leader.loop.runsAlone);
});
