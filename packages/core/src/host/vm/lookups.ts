/**
 * Plans the leader's lookups for confined hosts. A lookup resolves the sources that a VM's build needs, such as
 * nixpkgs, to fixed versions ("pins").
 */

import { unpinnedNeeds } from '../../machine/cluster/lookups.ts';
import { fixedPins } from '../../machine/cluster/sources.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { isConfined } from '../../machine/user/guarded.ts';
import type { SourceRefs } from '../../model/cluster/sources.ts';
import { moveTargetId } from '../../model/move/move.ts';
import type { Pin } from '../../model/vm/built.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Need } from '../../model/vm/vm-pins.ts';
import { CANCELLED, type DriverAction, type DriverOutcome } from '../../ports/driver.ts';
import type { SourcesCommand } from './sources.ts';
import { driverVm } from './want.ts';

/** Maximum number of lookups in progress. One repository that hangs must not stop the others. */
const LOOKUPS_MAX = 4;
/** Time in ms after which a VM continues without the result of a lookup. The leader's disk may hang. */
const LOOKUP_TIMEOUT_MS = 600_000;

/** The action of a lookup. */
export type Lookup = Extract<DriverAction, { type: 'build' }> & { readonly needs: readonly Need[] };

/** Whether an action is a lookup for another host. */
export function isLookup(action: DriverAction): action is Lookup {
  return action.type === 'build' && action.needs !== undefined;
}

/** What to do next. */
interface LookupWork {
  readonly actions: Lookup[];
  readonly answers: SourcesCommand[];
  /** Lookups in progress that nobody waits for. */
  readonly unwanted: Lookup[];
}

function keyOf({ uid, generation }: Pick<Vm, 'uid' | 'generation'>): string {
  return `${uid}/${generation}`;
}

/** The lookups of one host. */
export class Lookups {
  /** Results that the log does not have yet. */
  readonly #results = new Map<string, readonly Pin[]>();
  /** Since when each VM has waited, on the monotonic clock. */
  #sinceMs = new Map<string, number>();
  /**
   * The keys of the VMs that each lookup is for. One lookup serves all VMs that waited for the same sources when it
   * began.
   */
  readonly #vmKeysByLookup = new WeakMap<Lookup, string[]>();

  /**
   * Records the result of a lookup. A failure counts as an empty result: the confined host then tries itself, and its
   * error reaches the user.
   */
  ended(lookup: Lookup, outcome: DriverOutcome): void {
    if (!outcome.ok && outcome.reason === CANCELLED) return;
    for (const key of this.#vmKeysByLookup.get(lookup) ?? [])
      this.#results.set(key, (outcome.ok && outcome.found) || []);
  }

  /**
   * Returns the lookups to start and cancel, and the answers to propose. `configured` has this host's source
   * references, and is undefined unless it leads.
   */
  plan(state: ClusterState, configured: SourceRefs | undefined, running: readonly Lookup[], nowMs: number): LookupWork {
    const names = configured === undefined ? [] : [...state.indexes.lookups];
    const waiting = new Map(
      names
        .flatMap((name) => state.vm(name) ?? [])
        .filter((vm) => hasConfinedHost(state, vm))
        .map((vm) => [keyOf(vm), vm]),
    );
    for (const key of this.#results.keys()) if (!waiting.has(key)) this.#results.delete(key);
    this.#sinceMs = new Map([...waiting.keys()].map((key) => [key, this.#sinceMs.get(key) ?? nowMs]));
    const work: LookupWork = {
      actions: [],
      answers: [],
      unwanted: running.filter(({ vm }) => !waiting.has(keyOf(vm))),
    };
    for (const [key, vm] of waiting) {
      const { name, uid, generation } = vm;
      // A source with a `role` is a default one, nixpkgs or microvm.nix. If the cluster has pinned it, the leader looks
      // it up again only if its own configuration has the same reference.
      const needs = unpinnedNeeds(vm, fixedPins(state, vm)).filter(
        ({ role }) =>
          role === undefined || [undefined, configured?.[role]].includes(state.cluster?.sources?.[role]?.pin.ref),
      );
      const isOverdue = nowMs - (this.#sinceMs.get(key) ?? nowMs) >= LOOKUP_TIMEOUT_MS;
      const pins = this.#results.get(key) ?? (needs.length === 0 || isOverdue ? [] : undefined);
      if (pins !== undefined) work.answers.push({ type: 'vmSourcesFound', name, uid, generation, pins: [...pins] });
      else this.#addLookup(vm, needs, running, work.actions);
    }
    return work;
  }

  /** Adds a lookup for the VM, unless an equal one exists or too many are in progress. */
  #addLookup(vm: Vm, needs: readonly Need[], running: readonly Lookup[], actions: Lookup[]): void {
    const isRebuild = vm.revision?.rebuilds !== undefined;
    // Two lookups are equivalent if they need the same sources, and both or neither are for a rebuild.
    const isEquivalent = (one: Lookup) => same(one.needs, needs) && one.vm.rebuilds > 0 === isRebuild;
    if (running.some((one) => one.vm.name === vm.name || isEquivalent(one))) return;
    const equivalent = actions.find(isEquivalent);
    if (equivalent !== undefined) this.#vmKeysByLookup.get(equivalent)?.push(keyOf(vm));
    else if (running.length + actions.length < LOOKUPS_MAX) {
      const lookup: Lookup = { type: 'build', vm: driverVm(vm, 0), sourcesOnly: true, needs };
      this.#vmKeysByLookup.set(lookup, [keyOf(vm)]);
      actions.push(lookup);
    }
  }
}

/** Whether the VM's host or move target is confined. Otherwise that host looks up the sources itself. */
function hasConfinedHost(state: ClusterState, vm: Vm): boolean {
  return [vm.assignment?.hostId, moveTargetId(vm)].some((id) => id !== undefined && isConfined(state, id));
}
