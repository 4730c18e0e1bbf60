/**
 * Simulates two agents that are removed while they are off, and then boot again. Later, a new host can reach only a
 * server that has missed its join.
 */

import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { RemovedHostChecker } from '../checkers/removed-hosts.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import type { WorkloadFeature } from './parts.ts';

/** Times in ms after the start at which the two agents are removed, and at which the new host joins. */
const REMOVAL_AT_MS = 12_000;
const JOIN_AT_MS = 30_000;
/** Pause in ms before a removal is requested again, and the time limit of that request. */
const RETRY_MS = 1_000;
/** Maximum time in ms for which a returning host reaches no member. */
const ISOLATED_MS = 22_000;
/** Time in ms for which the server that misses the join is cut off. */
const PARTITION_MS = 15_000;

/** Exercises hosts that the other hosts refuse, rightly or wrongly. */
export class RemovalFeature implements WorkloadFeature {
  readonly observer: RemovedHostChecker;
  readonly checker: WorkloadFeature['checker'];
  readonly #world: () => World;
  readonly #random: Random;
  /** The agents that are powered off and wait for their removal. Each boots again once it is removed. */
  readonly #awaitingRemoval = new Set<SimulatedHost>();
  #removed: readonly SimulatedHost[] = [];
  #joining = false;
  #isOver = false;

  constructor(world: () => World, agreedState: () => ClusterState | undefined, random: Random) {
    this.#world = world;
    this.#random = random;
    this.observer = new RemovedHostChecker(agreedState);
    this.checker = {
      counts: this.observer.counts,
      applied: () => {
        for (const host of this.#awaitingRemoval) {
          if (agreedState()?.host(host.id) !== undefined) continue;
          this.#awaitingRemoval.delete(host);
          world().timeline.after(0, () => this.#boot(host));
        }
      },
    };
  }

  around(inner: Tampering): Tampering {
    return {
      ...inner,
      input: (host, input) => {
        this.observer.input(host, input);
        return inner.input?.(host, input) ?? [input];
      },
      ports: (host, original, deliver) => {
        const ports = inner.ports?.(host, original, deliver) ?? original;
        const perform: typeof ports.driver.perform = (token, action) => {
          if (action.type === 'start') this.observer.starts(host);
          ports.driver.perform(token, action);
        };
        return { ...ports, driver: { ...ports.driver, perform } };
      },
    };
  }

  start(): void {
    const { timeline, hosts } = this.#world();
    const agents = hosts.slice(-2);
    timeline.after(JOIN_AT_MS, () => this.#joinDuringPartition());
    timeline.after(REMOVAL_AT_MS, () => {
      if (this.#isOver) return;
      this.#removed = agents;
      for (const host of agents) this.#awaitingRemoval.add(host);
      this.#remove();
    });
  }

  finish(): void {
    this.#isOver = true;
    for (const host of this.#removed) host.keepDown('power');
  }

  whyNotSettled(): string | undefined {
    return this.#awaitingRemoval.size > 0 || this.#joining
      ? 'a host has not been removed or has not joined yet'
      : undefined;
  }

  /** Keeps the agents powered off, and asks for their removal until the cluster has removed them. */
  #remove(): void {
    const { timeline, leader } = this.#world();
    for (const host of this.#awaitingRemoval) {
      host.keepDown('power');
      const command = { type: 'hostRemove', name: host.name, force: false } as const;
      leader?.command(`remove.${host.name}.${Math.floor(timeline.nowMs)}`, command, RETRY_MS, () => undefined);
    }
    if (this.#awaitingRemoval.size > 0) timeline.after(RETRY_MS, () => this.#remove());
  }

  /**
   * Boots a removed host, which reaches no member for a while. In half of the cases it reaches only one member after
   * that.
   */
  #boot(host: SimulatedHost): void {
    const { timeline, network } = this.#world();
    host.keepDown('power');
    if (!this.#isOver) host.start();
    host.retire();
    const isCut = (from: number, to: number): boolean => from === host.id && !this.#removed.some(({ id }) => id === to);
    timeline.after(this.#random.below(ISOLATED_MS), network.block(isCut));
    if (this.#random.below(2) === 0) network.block((from, to) => isCut(from, to) && to !== 1);
  }

  /** Cuts a server off, and lets a new agent join that then reaches only this server until the partition ends. */
  #joinDuringPartition(): void {
    const world = this.#world();
    const server = world.hosts.find((host) => host !== world.leader && host.id !== 1);
    if (this.#isOver || server === undefined) return;
    const cutOffIds = new Set([server.id]);
    const repair = world.network.block((from, to) => cutOffIds.has(from) !== cutOffIds.has(to));
    world.timeline.after(PARTITION_MS, repair);
    this.#joining = true;
    world.join((host) => {
      this.#joining = false;
      cutOffIds.add(host.id);
    }, 'agent');
  }
}
