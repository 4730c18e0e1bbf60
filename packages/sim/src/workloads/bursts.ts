/** Simulates bursts of changes that exceed the bandwidth of one agent's slow link. */

import { NONE } from '@n3x/core/base/none';
import type { Random } from '@n3x/core/base/random';
import { builtInParams } from '@n3x/core/model/host/link-profile';
import { UNDISTURBED } from '../checkers/single-faults.ts';
import { Violation } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import type { WorkloadFeature } from './parts.ts';
import { RecurringActivity } from './recurring.ts';

const PAUSE_MS = 3_000;
/** A burst is `CHANGES` changes with a note of `NOTE_CHARACTERS` each, of which this many are in flight at once. */
const CLIENTS = 64;
const CHANGES = 400;
const NOTE_CHARACTERS = 3_000;
/** Range of the slow link's bandwidth, in kB/s. */
const SLOW_LINK_KB_PER_SECOND = { least: 50, most: 200 };
/** Time limits in ms for a change of a burst, and for a change of another user meanwhile. */
const LIMIT_MS = { burst: 60_000, other: 1_000 };

interface Counts {
  burstChanges: number;
  lateChanges: number;
}

/**
 * Sends one burst at a time, through any host except the one with the slow link. During a burst, another user sends
 * small changes, and the leader sometimes hands its office over.
 */
class BurstWorkload extends RecurringActivity {
  readonly #counts: Counts;
  #sequence = 0;
  #changesLeft = 0;
  #inFlight = 0;

  constructor(world: World, random: Random, counts: Counts) {
    super(world, random, PAUSE_MS);
    this.#counts = counts;
    const bytesPerSecond =
      1_000 *
      (SLOW_LINK_KB_PER_SECOND.least + random.below(SLOW_LINK_KB_PER_SECOND.most - SLOW_LINK_KB_PER_SECOND.least));
    world.network.shape(world.hosts.at(-1)?.id ?? NONE, { ...builtInParams('default'), bytesPerSecond });
  }

  protected step(): void {
    const host = this.world.hosts[this.random.below(this.world.hosts.length - 1)];
    if (host === undefined) return;
    if (this.#inFlight > 0) {
      // Only its first lease after an election needs every entry, so only then does an agent suffer from lagging.
      if (this.random.below(3) === 0) this.world.leader?.input({ type: 'handOver' });
      else this.#send(host, 'other', 1, () => undefined);
      return;
    }
    this.#changesLeft = CHANGES;
    const next = (): void => {
      if (this.#changesLeft-- > 0 && !this.isStopping) this.#send(host, 'burst', NOTE_CHARACTERS, next);
    };
    for (let client = 0; client < CLIENTS; client++) next();
  }

  #send(host: SimulatedHost, principal: keyof typeof LIMIT_MS, characters: number, then: () => void): void {
    const id = `burst-${++this.#sequence}`;
    const set = { note: id.padEnd(characters, '.') };
    const sent = host.command(
      ...([id, { type: 'annotate', kind: 'host', name: host.name, set }, LIMIT_MS[principal]] as const),
      (outcome) => {
        this.#inFlight--;
        this.#counts[outcome?.type === 'result' && outcome.result.ok ? 'burstChanges' : 'lateChanges']++;
        this.world.timeline.after(1, then);
      },
      { principal },
    );
    if (sent !== undefined) this.#inFlight++;
  }
}

/**
 * Adds bursts to a run. Without faults (`hasNoFaults`), a burst must cost no host its lease, and must not keep other
 * users waiting.
 */
export function burstFeature(world: () => World, random: Random, hasNoFaults: boolean): WorkloadFeature {
  const counts = { burstChanges: 0, lateChanges: 0 };
  let bursts: BurstWorkload | undefined;
  const reportDisturbance = (what: string): void => {
    if (hasNoFaults && bursts !== undefined)
      throw new Violation(UNDISTURBED, `${what}, only because of a burst of changes`);
  };
  return {
    checker: {
      counts,
      applied: (changes) => {
        if (counts.lateChanges > 0) reportDisturbance('a change has failed');
        for (const { object } of changes)
          if (object?.kind === 'host' && !object.reachable) reportDisturbance(`${object.name} is unreachable`);
      },
    },
    observer: {
      frozen: (host, uid, isFrozen) => {
        if (isFrozen) reportDisturbance(`VM ${uid} is frozen on ${host.name}`);
      },
    },
    around: (inner) => inner,
    start: () => {
      bursts = new BurstWorkload(world(), random, counts);
      bursts.start();
    },
    finish: () => bursts?.finish(),
    whyNotSettled: () => undefined,
  };
}
