/**
 * Simulates traffic shaping, which makes a host's links slow or lossy for a limited time: the hosts' kernels, the rules
 * to check, and admins who cut hosts off.
 */
import type { Random } from '@n3x/core/base/random';
import type { LoopInput } from '@n3x/core/loop/input';
import type { NetworkCommand } from '@n3x/core/machine/network/commands';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { builtInParams, SHAPES } from '@n3x/core/model/host/link-profile';
import type { ShapingAction, ShapingPort } from '@n3x/core/ports/shaping';
import { ShapingChecker } from '../checkers/shaping.ts';
import type { Trace } from '../trace/trace.ts';
import type { WorldObserver } from '../world/observer.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

type AdminRequest = NetworkCommand<'hostShape' | 'linkProfileCreate'>;

/** A link profile that loses every packet. */
const DEAD_PROFILE = { name: 'dead', links: { ...builtInParams('default'), lossPermille: 1_000 } };

/** Creates that profile first. Afterwards gives a random host a random profile, or ends its shaping (`null`). */
function drawRequests(state: ClusterState, pick: PickRandom): AdminRequest[] {
  if (state.cluster?.linkProfiles === undefined) return [{ type: 'linkProfileCreate', ...DEAD_PROFILE }];
  const name = pick([...state.hosts()])?.name ?? '';
  const shape = pick([...SHAPES, DEAD_PROFILE.name, DEAD_PROFILE.name, null, null]) ?? null;
  return [{ type: 'hostShape', name, shape, seconds: pick([5, 8]) ?? 5, acceptFreeze: true }];
}

/** What a run needs to exercise and check shaped links. */
export class ShapingFeature implements WorkloadFeature {
  readonly checker: ShapingChecker;
  readonly observer: WorldObserver = {
    stopped: ({ id }, kind) => {
      const host = this.#world().hostById(id);
      if (kind === 'power' && host !== undefined) this.#end(host);
    },
  };
  readonly #world: () => World;
  readonly #random: Random;
  /** The shaping that each host's kernel currently applies, by host id. It outlives the daemon. */
  readonly #activeShapings = new Map<number, { readonly index: number }>();
  #users: SimulatedUsers<AdminRequest> | undefined;

  constructor(world: () => World, state: () => ClusterState | undefined, random: Random) {
    this.#world = world;
    this.#random = random;
    this.checker = new ShapingChecker(state);
  }

  around(planted: Tampering): Tampering {
    return {
      ...planted,
      ports: (host, ports, deliver) => {
        const withShaping = { ...ports, shaping: this.#port(host.id, deliver) };
        return planted.ports?.(host, withShaping, deliver) ?? withShaping;
      },
    };
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.checker.whyNotSettled(state);
  }

  start(trace: Trace): void {
    this.#users = new SimulatedUsers(this.#world(), this.#random.fork('users'), trace, {
      name: 'shape',
      pauseMs: 700,
      choose: (state, _through, pick) => drawRequests(state, pick),
      text: (one) => (one.type === 'hostShape' ? `shapes ${one.name} as ${one.shape ?? 'default'}` : 'adds a profile'),
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
  }

  #port(id: number, deliver: (input: LoopInput) => void): ShapingPort {
    return {
      perform: (token, action) => {
        const host = this.#world().hostById(id);
        if (host === undefined) return;
        const failure = action.type === 'begin' && this.#random.below(8) === 0 ? 'tc: out of memory' : undefined;
        if (action.type === 'end') this.#end(host);
        if (action.type === 'begin' && failure === undefined) this.#begin(host, action);
        const done = { type: 'shapingDone', token, index: this.#activeShapings.get(id)?.index, failure } as const;
        this.#world().timeline.after(1 + this.#random.below(300), () => deliver(done));
      },
    };
  }

  /** Applies the shaping to the host's links, and ends it after `forMs` even if the daemon is down. */
  #begin(host: SimulatedHost, action: Extract<ShapingAction, { type: 'begin' }>): void {
    const world = this.#world();
    const seconds = host.loop?.state.host(host.id)?.shape?.seconds ?? 0;
    this.checker.began(host, { index: action.index, seconds }, host.clock.nowMs, action.forMs);
    this.#activeShapings.set(host.id, action);
    world.network.shape(host.id, action.links);
    world.timeline.after(host.clock.trueMs(action.forMs), () => {
      if (this.#activeShapings.get(host.id) !== action) return;
      this.checker.counts.shapingsExpired++;
      if (!host.isUp || world.leader === undefined) this.checker.counts.shapingsExpiredAlone++;
      this.#end(host);
    });
  }

  #end(host: SimulatedHost): void {
    this.#activeShapings.delete(host.id);
    this.#world().network.shape(host.id, undefined);
    this.checker.ended(host);
  }
}
