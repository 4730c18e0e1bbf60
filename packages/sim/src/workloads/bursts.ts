/** Simulates bursts of changes that exceed the bandwidth of one agent's slow link. */

import type { Random } from '@n3x/core/base/random';
import { builtInParams } from '@n3x/core/model/host/link-profile';
import { UNDISTURBED } from '../checkers/single-faults.ts';
import { Violation } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import type { Parts } from './parts.ts';
import { Recurring } from './recurring.ts';

const PAUSE_MS = 3_000;
const CLIENTS = 64;
const CHANGES = 400;
const NOTE_CHARACTERS = 3_000;
/** Range of the slow link's bandwidth, in kB/s. */
const THIN = { least: 50, most: 200 };
/** Time limits in ms for a change of a burst, and for a change of another user meanwhile. */
const LIMIT_MS = { burst: 60_000, other: 1_000 };

interface Counts {
  burstChanges: number;
  lateChanges: number;
}

/**
 * Sends one burst at a time, through any host except the one with the slow link. During a burst, another user sends
 * small changes.
 */
class Bursts extends Recurring {
  readonly #counts: Counts;
  #sequence = 0;
  #left = 0;
  #open = 0;

  constructor(world: World, random: Random, counts: Counts) {
    super(world, random, PAUSE_MS);
    this.#counts = counts;
    const bytesPerSecond = 1_000 * (THIN.least + random.below(THIN.most - THIN.least));
    world.network.shape(world.hosts.at(-1)?.id ?? 0, { ...builtInParams('default'), bytesPerSecond });
  }

  protected step(): void {
    const host = this.world.hosts[this.random.below(this.world.hosts.length - 1)];
    if (host === undefined) return;
    if (this.#open > 0) {
      this.#send(host, 'other', 1, () => undefined);
      return;
    }
    this.#left = CHANGES;
    const next = (): void => {
      if (this.#left-- > 0 && !this.isStopping) this.#send(host, 'burst', NOTE_CHARACTERS, next);
    };
    for (let client = 0; client < CLIENTS; client++) next();
  }

  #send(host: SimulatedHost, principal: keyof typeof LIMIT_MS, characters: number, then: () => void): void {
    const id = `burst-${++this.#sequence}`;
    const set = { note: id.padEnd(characters, '.') };
    const sent = host.command(
      ...([id, { type: 'annotate', kind: 'host', name: host.name, set }, LIMIT_MS[principal]] as const),
      (outcome) => {
        this.#open--;
        this.#counts[outcome?.type === 'result' && outcome.result.ok ? 'burstChanges' : 'lateChanges']++;
        this.world.timeline.after(1, then);
      },
      { principal },
    );
    if (sent !== undefined) this.#open++;
  }
}

/**
 * Adds bursts to a run. Without faults (`isCalm`), a burst must cost no host its lease, and must not keep other users
 * waiting.
 */
export function burstParts(world: () => World, random: Random, isCalm: boolean): Parts {
  const counts = { burstChanges: 0, lateChanges: 0 };
  let bursts: Bursts | undefined;
  const disturbed = (what: string): void => {
    if (isCalm && bursts !== undefined) throw new Violation(UNDISTURBED, `${what}, only because of a burst of changes`);
  };
  return {
    rules: {
      counts,
      applied: (changes) => {
        if (counts.lateChanges > 0) disturbed('a change has failed');
        for (const { object } of changes)
          if (object?.kind === 'host' && !object.reachable) disturbed(`${object.name} is unreachable`);
      },
    },
    observer: {
      frozen: (host, uid, isFrozen) => {
        if (isFrozen) disturbed(`VM ${uid} is frozen on ${host.name}`);
      },
    },
    around: (inner) => inner,
    start: () => {
      bursts = new Bursts(world(), random, counts);
      bursts.start();
    },
    finish: () => bursts?.finish(),
    whyNotSettled: () => undefined,
  };
}
