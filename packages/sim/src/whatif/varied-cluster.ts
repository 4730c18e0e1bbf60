/**
 * Generates random simulated clusters that stand in for real ones in tests of forecasts. They are built by ordinary
 * commands, and share no setup code with the twins that the forecasts use.
 */
import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type VmSpecInput, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { VmOnceChecker } from '../checkers/vm-once.ts';
import { STEADY } from '../profiles/profile.ts';
import { SIMULATED_FACTS } from '../world/host-facts.ts';
import { Observers, type WorldObserver } from '../world/observer.ts';
import { SharedCodec } from '../world/shared-codec.ts';
import type { World } from '../world/world.ts';
import { calmWorld } from './calm-world.ts';

const VOLUME: VmSpecInput['source'] = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }] };

/** The variations of a VM's spec. Each VM draws one. */
const TRAITS: readonly Partial<VmSpecInput>[] = [
  ...[{}, {}, {}, {}, { priority: 10 }, { priority: 5 }, { priority: -5 }, { hostLossGraceSeconds: 5 }],
  { source: VOLUME },
  { source: VOLUME, disposable: true },
  { source: { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ guestPort: 80, hostPort: 8080 }] } },
  { failover: 'stay' },
  { placement: { host: 'n2' } },
  { placement: { requireLabels: { zone: 'z0' } } },
  { placement: { strategy: 'least-available' } },
  { placement: { strategy: 'round-robin' } },
  { labels: { app: 'db' }, placement: { apart: ['app=db'] } },
  { labels: { app: 'shop' }, placement: { near: ['app=shop'] } },
  { labels: { app: 'dns' }, placement: { limits: [{ label: 'app=dns', per: 'zone', max: 1 }] } },
];

/** One of the items. */
export function oneOf<T>(random: Random, items: readonly T[]): T {
  const item = items[random.below(items.length)];
  assert(item !== undefined, 'there is something to choose');
  return item;
}

/** Advances the time. */
export function advanceTime(world: World, ms: number): void {
  world.timeline.run(world.timeline.nowMs + ms, () => undefined);
}

/** The state of the leader. */
export function stateOf(world: World): ClusterState {
  const state = world.leader?.loop?.state;
  assert(state !== undefined, 'the cluster has a leader');
  return state;
}

/**
 * Builds a cluster with `hosts` hosts and applies the commands. `snapshots` is the snapshot capability of the hosts'
 * pools.
 */
export function buildCluster(
  random: Random,
  hosts: number,
  voters: 3 | 5,
  commands: readonly Command[],
  snapshots?: 'instant',
  observers: readonly WorldObserver[] = [],
): World {
  const world = calmWorld({
    random,
    driver: STEADY,
    observer: new Observers([new VmOnceChecker(true), ...observers]),
    tampering: {},
    stateCodec: new SharedCodec(),
    cluster: { voters, replaceAfterSeconds: 60 },
    clusterId: '5'.repeat(32),
    snapshots: () => snapshots,
  });
  const { clock } = world.found();
  while (world.hosts.length < hosts) {
    const { length } = world.hosts;
    // Real hosts synchronize their wall clocks.
    world.join((host) => host.clock.jumpWall(clock.wallMs - host.clock.wallMs));
    assert(
      world.runUntil(
        () => world.hosts.length > length,
        60_000,
        () => undefined,
      ),
      'the host joins',
    );
  }
  advanceTime(world, 5_000);
  for (const [at, command] of commands.entries()) {
    world.leader?.command(`setup.${at}`, command, 10_000, () => undefined);
    advanceTime(world, 50);
  }
  advanceTime(world, 15_000);
  return world;
}

/**
 * Builds a cluster of 2 to 7 hosts, with 30 to 110 % of its vcpu requested. In about one of ten clusters, a host is
 * already dead.
 */
export function variedCluster(random: Random): World {
  const hosts = oneOf(random, [2, 3, 3, 3, 3, 4, 4, 5, 5, 7]);
  const commands: Command[] = [];
  for (let at = 1; at <= hosts; at++)
    commands.push({ type: 'hostSet', name: `n${at}`, labels: { zone: `z${at % 2}` } });
  for (let vcpuLeft = (hosts * SIMULATED_FACTS.vcpu * (30 + random.below(81))) / 100; vcpuLeft > 0;) {
    const name = `vm${commands.length}`;
    const size = { vcpu: 1 + random.below(5), memoryMib: 1024 * (1 + random.below(8)) };
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, ...size, ...oneOf(random, TRAITS) });
    const replicas = oneOf(random, [1, 1, 1, 1, 1, 1, 2, 3]);
    commands.push(
      replicas === 1
        ? { type: 'vmCreate', name, uid: name, spec, power: 'running' }
        : { type: 'vmSetCreate', name, uid: name, template: spec, replicas, maxUnavailable: 1, onFailure: 'pause' },
    );
    if (replicas === 1 && random.below(12) === 0) commands.push({ type: 'vmSetPower', name, power: 'stopped' });
    vcpuLeft -= replicas * spec.vcpu;
  }
  if (random.below(6) === 0) commands.push({ type: 'hostSet', name: `n${hosts}`, cordoned: true });
  const world = buildCluster(random.fork('world'), hosts, hosts >= 5 && random.below(2) === 0 ? 5 : 3, commands);
  if (hosts > 2 && random.below(10) === 0) {
    oneOf(random, world.hosts).wipe();
    advanceTime(world, 30_000);
  }
  return world;
}
