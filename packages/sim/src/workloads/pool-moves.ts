/**
 * Simulates hosts with two pools, and users who move volumes between the pools. A switch is the step of such a move
 * that changes a volume's pool.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { DEFAULT_POOL } from '@n3x/core/model/volume/volume';
import type { VolumePort } from '@n3x/core/ports/volumes';
import { PoolMoveChecker } from '../checkers/pool-moves.ts';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { Workload } from './operation.ts';
import type { WorkloadFeature } from './parts.ts';

const SECOND_POOL = 'fast';
const POOLS = [DEFAULT_POOL, SECOND_POOL];
/** Maximum time in ms from the start of a switch to the crash that targets it. */
const CRASH_WITHIN_MS = 250;
/** Maximum further time in ms for which the daemon then stays down. */
const DOWN_MS = 3_000;

/** Returns the workloads with moves between pools, by name. `next` is what the ordinary clients do meanwhile. */
export function poolMoveWorkloads(next: Workload['next']): Record<string, Workload> {
  const base = { clients: 1, pauseMs: 3_000, membership: false, poolMoves: true, next } as const;
  return {
    'pool-moves': {
      ...base,
      name: 'pool-moves',
      summary: 'like snapshots, while volumes move between two pools and daemons die as they switch',
      data: 'snapshots',
    },
    'replica-pool-moves': {
      ...base,
      name: 'replica-pool-moves',
      summary: 'like replicas, while volumes move between two pools',
      data: 'replicas',
      views: true,
      aims: { outages: true },
    },
  };
}

function withSecondPool(input: LoopInput): LoopInput {
  if (input.type !== 'hostInfo') return input;
  const { settings, facts } = input;
  const pools = POOLS.map((name) => ({ name, path: `/${name}`, reserveMib: 0 }));
  const measured = facts.pools?.flatMap((one) => POOLS.map((name) => ({ ...one, name })));
  return { ...input, settings: { ...settings, pools }, facts: { ...facts, ...(measured && { pools: measured }) } };
}

/**
 * Draws the next request. While a volume is switching, it disturbs that move with a snapshot, a start or stop of the
 * VM, or a cancellation. Otherwise it may start or cancel a move.
 */
function drawRequests(state: ClusterState, pick: PickRandom, random: Random): Command[] {
  const all = [...[...state.vms()].flatMap(vmVolumes), ...state.table('volume').all()];
  const moving = all.filter(({ poolMove }) => poolMove !== undefined);
  const switching = pick(moving.filter(({ poolMove }) => poolMove?.step === 'switch'));
  const { uid = '', pool } = switching ?? pick(all) ?? {};
  const vm = volumeOf(state, uid)?.vm;
  if (switching !== undefined && random.below(4) === 0) return [{ type: 'volumeSnapshot', uid }];
  if (switching !== undefined && vm !== undefined && random.below(3) === 0)
    return [{ type: 'vmSetPower', name: vm.name, power: vm.power === 'running' ? 'stopped' : 'running' }];
  if (switching !== undefined || random.below(12) === 0) return uid === '' ? [] : [{ type: 'volumeMoveCancel', uid }];
  // Replicas and snapshots need some time without a move.
  if (pool === undefined || moving.length >= 2 || random.below(2) === 0) return [];
  return [{ type: 'volumePoolMove', uid, pool: pool === DEFAULT_POOL ? SECOND_POOL : DEFAULT_POOL }];
}

/** What a run needs to exercise and check moves between pools. */
export function poolMoveFeature(
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
): WorkloadFeature {
  const checker = new PoolMoveChecker(state, () => world().hosts);
  let users: SimulatedUsers<Command> | undefined;
  let isLoadRunning = false;
  const scheduleCrash = (host: SimulatedHost): void => {
    const { timeline } = world();
    const kind = random.below(3) === 0 ? 'power' : 'process';
    // A switch continues without its daemon. The power may then fail before the log has recorded the result.
    const losesPowerLater = random.below(2) === 0;
    timeline.after(random.below(kind === 'power' ? CRASH_WITHIN_MS : CRASH_WITHIN_MS / 5), () => {
      // Crash the host only if no other host is down.
      if (!isLoadRunning || !world().hosts.every(({ isUp, isRetired }) => isUp || isRetired) || !host.isUp) return;
      host.crash(kind);
      if (losesPowerLater)
        timeline.after(CRASH_WITHIN_MS, () => void (host.isUp || host.isRetired || host.crash('power')));
      timeline.after(CRASH_WITHIN_MS + random.below(DOWN_MS), () => void (host.isUp || host.isRetired || host.start()));
    });
  };
  const around = (inner: Tampering): Tampering => ({
    ...inner,
    input: (host, input) => inner.input?.(host, withSecondPool(input)) ?? [withSecondPool(input)],
    ports(host, ports, deliver) {
      const machine = world().hosts.find(({ name }) => name === host.name);
      if (machine !== undefined) machine.volumes.secondPool = SECOND_POOL;
      const volumes: VolumePort = {
        perform(token, action) {
          if (machine !== undefined && action.type === 'switch' && random.below(4) === 0) scheduleCrash(machine);
          ports.volumes.perform(token, action);
        },
      };
      return inner.ports?.(host, { ...ports, volumes }, deliver) ?? { ...ports, volumes };
    },
  });
  return {
    checker,
    observer: checker,
    around,
    whyNotSettled: (currentState) => checker.whyNotSettled(currentState),
    start(trace: Trace): void {
      isLoadRunning = true;
      users = new SimulatedUsers(world(), random, trace, {
        name: 'pool-mover',
        pauseMs: 150,
        choose: (currentState, _through, pick) => drawRequests(currentState, pick, random),
        text: (command) => `asks for ${JSON.stringify(command)}`,
      });
      users.start();
    },
    finish(): void {
      isLoadRunning = false;
      users?.finish();
    },
  };
}
