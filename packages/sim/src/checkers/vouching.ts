/**
 * Checks vouching: no host runs or builds a runner or source that only a confined agent has reported. The VM of an
 * honest agent can still be built again anywhere.
 *
 * A *pin* is the exact version of one source of a build. A pin or build has an `agentId` if only that agent vouches for
 * it.
 */

import { NONE } from '@n3x/core/base/none';
import type { ObjectChange } from '@n3x/core/model/object';
import type { DriverVm } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const BUILDS_VOUCHED = rule('builds-vouched', {
  summary: 'no host uses a runner or a source that only a confined agent has named',
  promise: 'No host uses what only a confined agent has named. Servers vouch for the sources of honest agents.',
  broken: 'A report got the wrong `agentId`, or a host ignored it. Look at the reports about that VM.',
  shows: ['applies'],
});

/** The ending of every runner and source that an agent has made up. */
export const FORGED = '-forged';

/** Inspects the orders that drivers get, and the builds in the log. */
export class VouchingChecker {
  readonly counts = { forgedClaims: 0, buildsOfAgents: 0 };
  /** The id of the agent that reports forged runners and sources. */
  liarId: number | undefined;
  /**
   * The uids of the VMs whose sources need no server to vouch: those from before the cluster confined its agents, and
   * all that the lying agent has had.
   */
  readonly #exempt = new Set<string>();
  #confinesAgents = false;

  /** Whether the cluster confines its agents. */
  get isGuarded(): boolean {
    return this.#confinesAgents;
  }

  /** Call this for each applied entry. Checks that a server vouches for every source of an honest agent's build. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { object } of changes) {
      if (object?.kind === 'user') this.#confinesAgents = true;
      if (object?.kind !== 'vm') continue;
      const {
        name,
        uid,
        assignment,
        status: { built },
      } = object;
      if (!this.#confinesAgents || assignment?.hostId === (this.liarId ?? NONE)) this.#exempt.add(uid);
      if (built?.agentId === undefined || this.#exempt.has(uid)) continue;
      this.counts.buildsOfAgents += 1;
      const pin = built.pins.find(({ agentId }) => agentId !== undefined);
      if (pin !== undefined) throw new Violation(BUILDS_VOUCHED, `no server vouches for ${pin.stored} of ${name}`);
    }
  }

  /** Call this when a host is told to use store paths without a check. Only the lying agent may use forged ones. */
  uses(host: ObservedHost, paths: readonly (string | undefined)[]): void {
    const forged = host.id === this.liarId ? undefined : paths.find((path) => path?.endsWith(FORGED));
    if (forged !== undefined) throw new Violation(BUILDS_VOUCHED, `${host.name} uses ${forged}`);
  }

  /**
   * Call this when a host is told to build a VM. `made` is the VM's previous build, which the host trusts. `claimed` is
   * one that only an agent vouches for, which the host must repeat.
   */
  builds(host: ObservedHost, { made, restore, claimed, pins = [] }: DriverVm): void {
    const unchecked = [...pins, ...(claimed?.pins ?? [])].filter(({ agentId }) => agentId === undefined);
    this.uses(host, [
      made?.runner,
      restore?.runner,
      ...[...unchecked, ...(made?.pins ?? [])].map(({ stored }) => stored),
    ]);
    if (JSON.stringify([claimed, pins]).includes(FORGED) && host.id !== this.liarId) this.counts.forgedClaims += 1;
  }
}
