/**
 * Compares what the log asks of a follow's guests with what their processes really run. Here a *guest* is a VM or a
 * set, and an *edition* names one build of it, such as `edition-7`.
 */
import { isAvailable, setProgress } from '@n3x/core/machine/set/progress';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ClusterObject } from '@n3x/core/model/object';
import type { MicroVm } from '../world/micro-vm.ts';
import type { ObservedHost, VmProcessEvent } from '../world/observer.ts';
import { editionIn } from '../world/simulated-branch.ts';
import type { World } from '../world/world.ts';

/** What the log asks of a VM or set. */
export interface DesiredGuest {
  readonly edition: string | undefined;
  /** The value of its label `tag`. */
  readonly tag: string | undefined;
  readonly runs: boolean;
  /** The number of VMs. Undefined unless the guest is a set. */
  readonly replicas?: number;
}

/**
 * Returns what the log asks of a VM or set. Undefined for a member of a set, for other kinds of object, and during a
 * deletion.
 */
export function desiredOf(object: ClusterObject | null | undefined): DesiredGuest | undefined {
  if ((object?.kind !== 'vm' && object?.kind !== 'vmset') || object.deleting || 'memberOf' in object) return undefined;
  const spec =
    object.kind === 'vm' ? object.spec : object.revisions.find(({ number }) => number === object.current)?.template;
  return {
    edition: editionIn(JSON.stringify(spec?.source)),
    tag: spec?.labels['tag'],
    runs: object.power !== 'stopped',
    ...(object.kind === 'vmset' && { replicas: object.replicas }),
  };
}

/** What the log asks of the guest with this name. */
export function desiredIn(state: ClusterState, name: string): DesiredGuest | undefined {
  return desiredOf(state.vm(name) ?? state.table('vmset').get(name));
}

/** Whether a guest should run, and is not ready in the log. */
export function isDown(state: ClusterState, object: ClusterObject | null | undefined): boolean {
  if (object?.kind === 'vmset') return object.power !== 'stopped' && setProgress(state, object).unavailable > 0;
  return object?.kind === 'vm' && object.power === 'running' && !isAvailable(state, object);
}

/** The name of a VM, or the names of a set's members. */
export function vmNames(name: string, { replicas }: DesiredGuest): string[] {
  return replicas === undefined ? [name] : Array.from({ length: replicas }, (_, ordinal) => `${name}-${ordinal}`);
}

/** Tracks which editions the guest processes on the simulated hosts run, and which have been ready. */
export class GuestEditionTracker {
  readonly #world: () => World;
  /** `VM/EDITION` for each ended process that had been ready or had exited cleanly. */
  readonly #wereReady = new Set<string>();

  constructor(world: () => World) {
    this.#world = world;
  }

  #processesOn(hostId: number | undefined): MicroVm[] {
    const all = [...(this.#world().hostById(hostId)?.driver.vms.values() ?? [])];
    return all.filter(({ process }) => process !== undefined);
  }

  /**
   * Call this before a process ends. It records the edition as working if the guest was ready, or has powered itself
   * off.
   */
  ending({ id }: ObservedHost, uid: string, course?: VmProcessEvent): void {
    const guest = this.#processesOn(id).find((one) => one.uid === uid);
    const isDone = course?.type === 'ended' && course.code === 0;
    if (guest !== undefined && (guest.ready || isDone))
      this.#wereReady.add(`${guest.name}/${editionIn(guest.bootedRunner)}`);
  }

  /** Whether a guest is or was ready with this edition. */
  wasReady(name: string, edition: string | undefined): boolean {
    const isReady = (one: MicroVm) => one.name === name && one.ready && editionIn(one.bootedRunner) === edition;
    return (
      this.#wereReady.has(`${name}/${edition}`) ||
      this.#world().hosts.some(({ id }) => this.#processesOn(id).some(isReady))
    );
  }

  /** The edition that a VM executes on its own host. Undefined when it executes nothing there. */
  running(state: ClusterState, name: string): string | undefined {
    const vm = state.vm(name);
    const guest = this.#processesOn(vm?.assignment?.hostId).find(({ uid, frozen }) => uid === vm?.uid && !frozen);
    return guest && editionIn(guest.bootedRunner);
  }
}
