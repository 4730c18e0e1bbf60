/** Checks that no entry puts a VM into two activities that their table forbids together. */
import { activitiesOf } from '@n3x/core/machine/activity/activities';
import { refuses } from '@n3x/core/machine/activity/busy';
import { ACTIVITY_KINDS, type ActivityKind, type Request, TABLE } from '@n3x/core/machine/activity/table';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const COMPATIBLE_ACTIVITIES = rule('compatible-activities', {
  summary: 'a VM begins no activity while it is busy with one that the table of activities forbids beside it',
  broken:
    'A rule has begun an activity without asking the table, or has asked it for another request. Look at the command of that entry.',
  shows: ['clients', 'applies'],
});

function isRequest(name: string): name is Request {
  return name in TABLE;
}

/** The requests that begin an activity, besides the one with its name. */
const OTHER_BEGINNINGS: Partial<Record<ActivityKind, readonly Request[]>> = {
  transfer: ['handBack'],
  snapshot: ['stoppedSnapshot'],
  update: ['start'],
};

/** The requests of which one must have gone on for the VM to begin this activity. Empty if it needs none. */
function beginningsOf(kind: ActivityKind, before: Vm, vm: Vm): readonly Request[] {
  // A stopped VM leaves its host without any preparation.
  if (kind === 'departure' && before.moving === undefined && vm.moving?.cause !== 'outgrown')
    return [vm.moving?.cause === 'preempted' ? 'preemption' : 'migration'];
  // A set removes its members without asking, so that no clone holds up its progress.
  if (kind === 'deletion' && vm.memberOf !== undefined) return [];
  // A rename that was requested without a host begins with the next assignment.
  if (kind === 'rename' && before.name === vm.name) return [];
  // A volume brings its work along when it is attached.
  const isAttached = vmVolumes(vm).some(({ uid }) => !vmVolumes(before).some((one) => one.uid === uid));
  if (isAttached && (kind === 'snapshot' || kind === 'poolMove' || kind === 'growth')) return [];
  return isRequest(kind) ? [kind, ...(OTHER_BEGINNINGS[kind] ?? [])] : [];
}

/** The names of the VMs whose activities a changed object may belong to. */
function vmNamesOf(object: ObjectChange['object'] | undefined): (string | undefined)[] {
  if (object?.kind === 'vm') return [object.name];
  if (object?.kind === 'snapshot') return [object.vm];
  return object?.kind === 'backup' ? [object.vm, (object.creates ?? object.replaces)?.name] : [];
}

export class ActivityChecker {
  /** Each VM after the last entry that concerned it, by uid. */
  readonly #last = new Map<string, { readonly vm: Vm; readonly kinds: readonly ActivityKind[] }>();

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[], state: ClusterState): void {
    for (const name of new Set(changes.flatMap(({ object, before }) => vmNamesOf(object ?? before)))) {
      const vm = state.vm(name);
      if (vm !== undefined) this.#check(state, vm);
    }
    for (const { object, before } of changes) {
      if (object === null && before?.kind === 'vm' && this.#last.get(before.uid)?.vm.name === before.name)
        this.#last.delete(before.uid);
    }
  }

  #check(state: ClusterState, vm: Vm): void {
    const last = this.#last.get(vm.uid);
    const kinds = activitiesOf(state, vm).map(({ kind }) => kind);
    this.#last.set(vm.uid, { vm, kinds });
    if (last === undefined) return;
    const continued = kinds.filter((kind) => last.kinds.includes(kind));
    for (const begun of kinds.filter((kind) => !continued.includes(kind))) {
      const blockers = beginningsOf(begun, last.vm, vm).map((request) =>
        continued.find((kind) => refuses(state, TABLE[request][ACTIVITY_KINDS.indexOf(kind)])),
      );
      if (blockers.length === 0 || blockers.includes(undefined)) continue;
      const message = `at index ${state.index}, VM ${vm.name} begins its ${begun} during its ${blockers[0]}`;
      throw new Violation(COMPATIBLE_ACTIVITIES, message);
    }
  }
}
