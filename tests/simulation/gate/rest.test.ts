/** Clusters whose VMs only run: what they cost, and that they notice a lost host as soon as a busy cluster does. */
import { SeededRandom } from '@n3x/core/base/random';
import { FRESH_ACTIONS } from '@n3x/core/host/vm/assigned';
import { DEFAULT_LOOP_OPTIONS } from '@n3x/core/loop/options';
import type { Command } from '@n3x/core/machine/command';
import { DEFAULT_LEASE_TIMING, leaderLimitMs } from '@n3x/core/model/host/lease-timing';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { MissedWorkChecker, RestChecker } from '@n3x/sim/checkers/rest';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import { advanceTime, buildCluster, stateOf } from '@n3x/sim/whatif/varied-cluster';
import type { WorldObserver } from '@n3x/sim/world/observer';
import type { World } from '@n3x/sim/world/world';
import t from 'tap';

const { tickMs, electionTicks, controlTicks } = DEFAULT_LOOP_OPTIONS;
const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, vcpu: 1, memoryMib: 256 });
const VMS = ['a', 'b', 'c'].map((name): Command => ({ type: 'vmCreate', name, uid: name, spec, power: 'running' }));

function cluster(seed: number, hosts: number, ...observers: WorldObserver[]): World {
  return buildCluster(new SeededRandom(seed), hosts, 3, VMS, undefined, [new MissedWorkChecker(), ...observers]);
}

/** The virtual time in ms until `isDone`, or a minute. */
function msUntil(world: World, isDone: () => boolean): number {
  const fromMs = world.timeline.nowMs;
  while (!isDone() && world.timeline.nowMs - fromMs < 60_000) advanceTime(world, 5);
  return world.timeline.nowMs - fromMs;
}

for (const hosts of [1, 2, 3, 5]) {
  t.test(`${hosts} hosts at rest keep their leader and their leases, with few ticks and messages`, async (t) => {
    const rest = new RestChecker();
    let freezes = 0;
    const world = cluster(hosts, hosts, rest, { frozen: () => void freezes++ });
    advanceTime(world, 120_000);
    t.ok(rest.windows >= 10 * hosts, `${rest.windows} windows were checked`);
    t.equal(freezes, 0);
    t.same(
      [...stateOf(world).vms()].map(({ status }) => status.phase),
      ['running', 'running', 'running'],
    );
  });
}

t.test('a leader that falls silent at rest is replaced within the time that a busy cluster may need', async (t) => {
  const world = cluster(1, 3);
  for (let round = 0; round < 20; round++) {
    advanceTime(world, 4_000 + 37 * round);
    const { leader } = world;
    leader?.stall();
    const ms = msUntil(world, () => world.hosts.some((one) => one !== leader && one.loop?.raft.role === 'leader'));
    // A busy cluster's first follower campaigns after one to two election timeouts.
    t.ok(ms <= 1.5 * electionTicks * tickMs, `round ${round}: ${Math.round(ms)} ms`);
    leader?.resume();
  }
});

t.test('a leader at rest may stall for almost an election timeout, at any moment between two heartbeats', async (t) => {
  const world = cluster(1, 3);
  const { leader } = world;
  const term = leader?.loop?.status.term;
  for (let stall = 0; stall < 60; stall++) {
    advanceTime(world, 2_000 + 13 * stall);
    leader?.stall();
    advanceTime(world, (electionTicks - 2) * tickMs);
    leader?.resume();
  }
  t.equal(world.leader?.loop?.status.term, term);
});

t.test('a cluster of the released format gets a heartbeat per tick', async (t) => {
  const options = { seed: 1, hosts: 3, durationMs: 10_000, profile: 'released', workload: 'idle' } as const;
  const beatsMs: number[] = [];
  const result = simulate({
    ...resolveRequest(options),
    faults: [],
    tampering: {
      input: (host, input) => {
        const isBeat =
          input.type === 'received' && input.message.type === 'raft' && input.message.message.type === 'MsgHeartbeat';
        if (isBeat && host.id === 3) beatsMs.push(host.clock.wallMs);
        return [input];
      },
    },
  });
  t.equal(result.verdict, 'passed');
  const gapsMs = beatsMs.slice(1).map((atMs, at) => atMs - (beatsMs[at] ?? 0));
  t.ok(gapsMs.length > 100 && Math.max(...gapsMs) < 2 * tickMs);
});

t.test('a host starts the first VMs of a batch before it builds the last', async (t) => {
  const actions: string[] = [];
  const world = cluster(1, 1, { acting: (_host, { type }) => void actions.push(type) });
  actions.length = 0;
  const replicas = FRESH_ACTIONS.max + 4;
  const set = { name: 'set', uid: 'set', template: spec, replicas, maxUnavailable: 1, onFailure: 'pause' } as const;
  world.leader?.command('batch', { type: 'vmSetCreate', ...set }, 10_000, () => undefined);
  msUntil(world, () => actions.length >= 2 * replicas);
  t.equal(actions.length, 2 * replicas);
  t.ok(actions.indexOf('start') < actions.lastIndexOf('build'), actions.join(' '));
});

t.test('the VMs of a host that dies at rest are taken from it as soon as its lease has ended', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    let renewedMs = 0;
    let lostId = 0;
    const world: World = cluster(seed, 3, {
      sending: (host, _to, { type }) => {
        if (type === 'leaseRenew' && host.id === lostId) renewedMs = world.timeline.nowMs;
      },
    });
    const vmsOn = (id: number): number => stateOf(world).indexes.onHost(id).size;
    const lost = world.hosts.find((host) => host !== world.leader && vmsOn(host.id) > 0);
    lostId = lost?.id ?? 0;
    advanceTime(world, 2_000 + 250 * seed);
    lost?.keepDown('power');
    msUntil(world, () => vmsOn(lostId) === 0);
    const lateMs = world.timeline.nowMs - renewedMs - leaderLimitMs(DEFAULT_LEASE_TIMING);
    t.ok(lateMs >= 0 && lateMs <= (controlTicks + 1) * tickMs, `seed ${seed}: ${Math.round(lateMs)} ms after its end`);
  }
});
