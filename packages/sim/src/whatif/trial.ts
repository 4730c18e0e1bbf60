/**
 * Tests forecasts against the simulator. A trial predicts the effects of a host's death, kills that host, and compares
 * the predictions with the processes on all machines.
 */
import type { VmFate } from '@n3x/core/api/forecast-routes';
import type { Range } from '@n3x/core/api/whatif';
import { assert } from '@n3x/core/base/assert';
import { SeededRandom } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { forecastHost } from '@n3x/core/forecast/forecast';
import { snapshotOf } from '@n3x/core/forecast/sandbox';
import type { RecordObject } from '@n3x/core/machine/state/record-codec';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import type { World } from '../world/world.ts';
import { answer } from './answer.ts';
import { GOES_ON } from './scenarios.ts';
import { OriginalCluster } from './twin.ts';
import { advanceTime, oneOf, stateOf, variedCluster } from './varied-cluster.ts';

/** Distorts an object of the state before the forecast reads it. */
type Misreading = (object: RecordObject) => RecordObject;

function inSpecs(change: Partial<VmSpec>): Misreading {
  return (object) => (object.kind === 'vm' ? { ...object, spec: { ...object.spec, ...change } } : object);
}

/** Planted errors. Each one hides one fact of the state from the forecast. */
export const FORECAST_ERRORS: Readonly<Record<string, Misreading>> = {
  priorities: inSpecs({ priority: 0 }),
  rules: inSpecs({ placement: { requireLabels: {} } }),
  grace: inSpecs({ hostLossGraceSeconds: 0 }),
};

/** Where one forecast was wrong, one line each. */
export interface Misses {
  /** Wrong predictions about the quorum, or about whether a VM is interrupted and runs again. */
  readonly outcomes: string[];
  /** Wrong predictions of a VM's new host. */
  readonly hosts: string[];
}

/** The result for one cluster. */
export interface Trial {
  readonly seed: number;
  /** The cases that the trial has exercised: the forecast's reasons, `Set` and `Leader`. */
  readonly had: readonly string[];
  readonly scheduler: Misses;
  readonly simulator: Misses;
  /**
   * The number of interrupted VMs, of those with a forecast downtime, and of those whose real downtime was within the
   * forecast.
   */
  readonly vms: { readonly interrupted: number; readonly timed: number; readonly inTime: number };
}

/** Time in ms for which the cluster is watched after the death. */
const WATCH_MS = 30_000;

/** What was observed of an interrupted VM: the host on which it is ready in the end, and its downtime. */
interface Observation {
  host: string | undefined;
  downMs: number;
}

function readyVms(world: World): Map<string, string> {
  return new Map(
    world.hosts.flatMap((host) =>
      [...host.driver.vms.values()]
        .filter(({ ready, frozen }) => ready && !frozen)
        .map(({ name }) => [name, host.name] as const),
    ),
  );
}

/** Kills the victim host and watches the cluster. Returns the VMs that were interrupted. */
function watchDeath(world: World, victim: string): Map<string, Observation> {
  const before = readyVms(world);
  const observed = new Map<string, Observation>();
  world.host(victim)?.wipe();
  for (let ms = 0; ms < WATCH_MS; ms += 100) {
    advanceTime(world, 100);
    const readyNow = readyVms(world);
    for (const name of before.keys()) {
      const host = readyNow.get(name);
      const downMs = observed.get(name)?.downMs;
      if (host === undefined) observed.set(name, { host, downMs: (downMs ?? 0) + 100 });
      else if (downMs !== undefined) observed.set(name, { host, downMs });
    }
  }
  return observed;
}

/**
 * Lists the differences between a forecast and the observation. The first map has the predicted host of each VM, or
 * undefined if the VM is predicted to stay down.
 */
function missesOf(
  predicted: ReadonlyMap<string, string | undefined>,
  observed: ReadonlyMap<string, Observation>,
  isQuorumRight: boolean,
): Misses {
  const misses: Misses = { outcomes: isQuorumRight ? [] : ['the quorum'], hosts: [] };
  const fateText = (isInterrupted: boolean, host: string | undefined) =>
    isInterrupted ? (host ?? 'down') : 'untouched';
  for (const name of new Set([...predicted.keys(), ...observed.keys()])) {
    const predictedHost = predicted.get(name);
    const actualHost = observed.get(name)?.host;
    const forecast = fateText(predicted.has(name), predictedHost);
    const fact = fateText(observed.has(name), actualHost);
    if (forecast !== fact)
      misses[predictedHost && actualHost ? 'hosts' : 'outcomes'].push(`${name}: forecast ${forecast}, in fact ${fact}`);
  }
  return misses;
}

/** Only the interruption of a running VM can be observed. */
const wasRunning = ({ isStopped }: Pick<VmFate, 'isStopped'>): boolean => !isStopped;

/** Whether a duration is within a range as users read it, in whole seconds. */
export function isWithin([minMs, maxMs]: Range, ms: number): boolean {
  return ms >= Math.floor(minMs / 1000) * 1000 && ms <= (Math.floor(maxMs / 1000) + 1) * 1000;
}

/**
 * Tests both forecasts, the scheduler's and the simulator's, on the cluster that `seed` generates. `runs` is the
 * simulator's number of runs.
 */
export function trial(seed: number, runs: number, misread: Misreading = (object) => object): Trial {
  const random = new SeededRandom(seed).fork('trial');
  const world = variedCluster(random);
  advanceTime(world, random.below(1_500));
  const state = new ClusterState();
  for (const object of stateOf(world).objects()) state.put(misread(object));
  state.advance(stateOf(world).index);
  const { leader } = world;
  assert(leader !== undefined, 'the cluster has a leader');
  const victim = oneOf(
    random,
    [...state.hosts()].filter(({ reachable }) => reachable),
  );
  const { wallMs } = leader.clock;
  const schedulerForecast = runToEnd(forecastHost(snapshotOf(state, wallMs), victim, 'dies'));
  const simulatorForecast = answer(
    new OriginalCluster(state, leader.name, wallMs),
    { type: 'dies', host: victim.name },
    runs,
  );
  const observed = watchDeath(world, victim.name);
  const hasQuorum = world.leader !== undefined;
  // For each VM with a complete forecast of its downtime: whether the real downtime was within it.
  const timingHits = simulatorForecast.vms.flatMap(({ name, downMs, unknown }) => {
    const fact = observed.get(name);
    return downMs === null || unknown.length > 0 || fact?.host === undefined ? [] : isWithin(downMs, fact.downMs);
  });
  const cases = schedulerForecast.vms.flatMap(({ name, reason }) => [reason, state.vm(name)?.memberOf ? 'Set' : '']);
  return {
    seed,
    had: [...new Set([...cases, victim.id === leader.id ? 'Leader' : ''])].filter((word) => word !== ''),
    scheduler: missesOf(
      new Map(schedulerForecast.vms.filter(wasRunning).map(({ name, to }) => [name, to ?? undefined])),
      observed,
      schedulerForecast.quorum.holds === hasQuorum,
    ),
    simulator: missesOf(
      new Map(
        simulatorForecast.vms
          .filter(wasRunning)
          .map(({ name, outcome, hosts }) => [name, outcome === 'down' ? undefined : hosts[0]]),
      ),
      observed,
      simulatorForecast.violations.length === 0 &&
        simulatorForecast.endings.every(({ text }) => text === GOES_ON.text) === hasQuorum,
    ),
    vms: { interrupted: observed.size, timed: timingHits.length, inTime: timingHits.filter(Boolean).length },
  };
}
