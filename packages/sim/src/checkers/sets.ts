/**
 * Checks the rules for sets of VMs on the changes of each entry. An update never takes down more VMs than allowed, a
 * revision that failed on one VM reaches no other, and no VM returns to a failed build. The checker is derived from
 * these promises, not from the state machine's `apply`.
 */
import type { ObjectChange } from '@n3x/core/model/object';
import { templateRevision, type VmSet } from '@n3x/core/model/set/vm-set';
import type { Vm, VmSpec } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const SET_AVAILABLE = rule('sets max-unavailable', {
  summary: 'an update of a set never takes down more VMs than allowed',
  promise: 'An update of a set never takes down more VMs than the set allows.',
  broken:
    'The update took down one VM too many. Look at which VMs counted as ready when the step was applied, and at which ones had already failed on their own.',
  shows: ['clients', 'applies'],
});

export const SET_GATE = rule('sets gate', {
  summary: 'a revision that failed on one VM of a set reaches no other VM',
  promise: 'A revision that did not become ready on one VM of a set reaches no other VM.',
  broken: 'The update continued. Look at the reports about the first VM, and at the next proposed step.',
  shows: ['clients', 'applies'],
});

export const SET_ACCESS = rule('sets access', {
  summary: 'no rollback of a set or its VMs publishes a port that was removed',
  promise: 'A rollback publishes no port that an update has removed.',
  broken: 'The earlier spec came back whole. Look at its ports, and at those of the revision that was left.',
  shows: ['clients', 'applies'],
});

/** The ports of the virtual IP that `after` has, and `before` has not. */
function addedPorts(before: VmSpec | undefined, after: VmSpec | undefined): number[] {
  const portsOf = (spec: VmSpec | undefined) =>
    spec?.source.kind === 'inline' ? spec.source.forwards.flatMap(({ clusterPort }) => clusterPort ?? []) : [];
  return before === undefined ? [] : portsOf(after).filter((port) => !portsOf(before).includes(port));
}

/** Whether a member is available according to the log, assuming that its host is up. */
export function isServing({ status, revision, power, deleting, restarts }: Vm): boolean {
  if (restarts > status.observedRestarts) return false;
  const isRevisionReady = revision === undefined || revision.state === 'ready';
  return status.phase === 'running' && isRevisionReady && power === 'running' && !deleting;
}

/** Follows all sets. */
export class SetChecker {
  readonly #sets = new Map<string, VmSet>();
  /** Members by name. */
  readonly #vms = new Map<string, Vm>();
  /**
   * Revisions that failed on a member, as `SET_UID/NUMBER`. A member's `template` is the number of its set's revision.
   */
  readonly #failed = new Set<string>();
  #updates = 0;
  #commandFormat = 0;

  /** Number of member updates seen. */
  get updates(): number {
    return this.#updates;
  }

  /** Processes the changes of one entry. Throws `Violation`. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { kind, name, object } of changes) {
      if (object?.kind === 'cluster') this.#commandFormat = object.commandFormat ?? 0;
      if (object?.kind === 'vmset') this.#checkSetRollback(object, changes);
      if (kind === 'vmset') {
        if (object?.kind === 'vmset') this.#sets.set(name, object);
        else this.#sets.delete(name);
      }
    }
    for (const change of changes) if (change.kind === 'vm') this.#checkMember(change, changes);
  }

  #checkSetRollback(set: VmSet, changes: readonly ObjectChange[]): void {
    const rollsBack = changes.some(
      ({ object: event }) =>
        event?.kind === 'event' &&
        event.about.name === set.name &&
        ['RollbackRequested', 'UpdateFailed'].includes(event.reason),
    );
    const templateOf = (one: VmSet | undefined) => one && templateRevision(one, one.current)?.template;
    if (rollsBack) this.#checkAccess(set.name, templateOf(this.#sets.get(set.name)), templateOf(set));
  }

  #checkAccess(name: string, before: VmSpec | undefined, after: VmSpec | undefined): void {
    const [port] = this.#commandFormat < 9 ? [] : addedPorts(before, after);
    if (port !== undefined) throw new Violation(SET_ACCESS, `${name} rolls back, and publishes port ${port} again`);
  }

  /** Tracks a changed VM, and checks it if it is a member that the entry has restarted, updated or rolled back. */
  #checkMember({ name, object, index }: ObjectChange, changes: readonly ObjectChange[]): void {
    const before = this.#vms.get(name);
    if (object?.kind !== 'vm' || object.memberOf === undefined) {
      this.#vms.delete(name);
      return;
    }
    this.#vms.set(name, object);
    const hasEvent = (reason: string): boolean =>
      changes.some(
        ({ object: event }) => event?.kind === 'event' && event.about.name === name && event.reason === reason,
      );
    if (hasEvent('RestartBySet')) this.#checkTakeDown(before, object, 'a restart');
    const { revision, memberOf } = object;
    if (revision === undefined || revision.index !== index) return;
    const last = object.revisions?.at(-1);
    if (last?.outcome === 'failed' && last.template !== undefined) this.#failed.add(`${memberOf.uid}/${last.template}`);
    this.#checkRestoreTarget(object);
    if (hasEvent('RolledBack')) {
      this.#checkRollback(before, object);
      this.#checkAccess(name, before?.spec, object.spec);
    }
    if (hasEvent('UpdateRequested')) this.#checkUpdate(before, object);
  }

  /** Checks that a VM returns only to a build that was ready. */
  #checkRestoreTarget({ name, revision, revisions = [] }: Vm): void {
    const restored = revisions.find(({ generation }) => generation === revision?.restores);
    if (restored !== undefined && restored.outcome !== 'ready') {
      throw new Violation(
        SET_GATE,
        `${name} returns to generation ${restored.generation}, which is ${restored.outcome}`,
      );
    }
  }

  /**
   * Checks that a set with `onFailure: 'keep'` does not roll back a VM that has booted a newer build. Old programs must
   * not start on data that newer ones may have written.
   */
  #checkRollback(before: Vm | undefined, { name, memberOf, revision, revisions = [] }: Vm): void {
    const booted = before?.status.bootedRunner;
    if ((memberOf && this.#sets.get(memberOf.set))?.onFailure !== 'keep' || booted === undefined) return;
    // The revision itself has no runner yet if the VM keeps other ports than the restored build had.
    if (booted !== revisions.find(({ generation }) => generation === revision?.restores)?.runner)
      throw new Violation(SET_GATE, `${name} has run a newer build, and rolls back unasked`);
  }

  /**
   * Checks that an updated member gets no revision that has failed on another one, unless that is the set's `good`
   * revision, to which failed updates return.
   */
  #checkUpdate(before: Vm | undefined, vm: Vm): void {
    const { memberOf, name } = vm;
    const set = memberOf && this.#sets.get(memberOf.set);
    if (memberOf === undefined || set === undefined || set.uid !== memberOf.uid) return;
    this.#updates += 1;
    if (this.#failed.has(`${memberOf.uid}/${memberOf.template}`) && memberOf.template !== set.good) {
      throw new Violation(SET_GATE, `${name} gets revision ${memberOf.template}, which has failed on another VM`);
    }
    this.#checkTakeDown(before, vm, 'an update');
  }

  /** Checks that a step which takes down an available member leaves enough other members. */
  #checkTakeDown(before: Vm | undefined, { memberOf, name }: Vm, what: string): void {
    const set = memberOf && this.#sets.get(memberOf.set);
    if (set === undefined || before === undefined || !isServing(before)) return;
    let down = 0;
    for (let ordinal = 0; ordinal < set.replicas; ordinal++) {
      const other = this.#vms.get(`${set.name}-${ordinal}`);
      if (other === undefined || other.memberOf?.uid !== set.uid || !isServing(other)) down += 1;
    }
    if (down > set.maxUnavailable) {
      throw new Violation(
        SET_AVAILABLE,
        `${what} takes ${name} down, so that ${down} of ${set.replicas} VMs in set ${set.name} are down; the limit is ${set.maxUnavailable}`,
      );
    }
  }
}
