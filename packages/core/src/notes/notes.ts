/**
 * Collects the notes (consequences for the user) on a new or changed object. Both the API routes for single objects and
 * the plans of collections use this.
 */

import type { Declarable } from '../machine/collection/members.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { wantedSpec } from '../model/pending/pending.ts';
import { memberName, type VmSet } from '../model/set/vm-set.ts';
import type { Vm } from '../model/vm/vm.ts';
import { exclusionNotes, newGapNotes } from './backup-gaps.ts';
import { scheduleNotes, targetNotes } from './backups.ts';
import { followNotes } from './followed.ts';
import { imageNotes } from './image.ts';
import { loneHostNotes } from './lone-host.ts';
import { ownVolumeNotes } from './max-loss.ts';
import { networkNotes } from './network.ts';
import { newMemberNotes, newVmNotes } from './new-vm.ts';
import { withoutKnown } from './once.ts';
import { fixedFlakeNotes } from './own-flake.ts';
import { afterPending, pendingNotes } from './pending.ts';
import { projectNotes } from './project.ts';
import { replacedNetworkLists } from './replaced-lists.ts';
import { changedSpecNotes } from './spec.ts';
import { emptyMemberNotes } from './successors.ts';
import { changeNotes, grownVolumeNotes, specOf } from './vm-change.ts';

/** Returns the notes for a new or changed VM or set. */
function guestNotes(state: ClusterState, before: Vm | VmSet | undefined, after: Vm | VmSet, rebuild: boolean): Note[] {
  const spec = specOf(after);
  const gaps = newGapNotes(state, before, after);
  if (before === undefined) return [...newVmNotes(state, after.name, spec, after.power), ...gaps];
  const grown = grownVolumeNotes(before, after);
  if (!rebuild && same(specOf(before), spec)) return grown;
  const fixedFlake = rebuild && same(specOf(before).source, spec.source) ? fixedFlakeNotes(after.name, spec) : [];
  return [
    ...fixedFlake,
    ...changeNotes(state, before, after),
    ...grown,
    ...gaps,
    ...changedSpecNotes(state, spec, specOf(before)),
  ];
}

/**
 * Returns all notes on the change from `before` to `after`. `state` is the state after the change, and `before` is
 * undefined for a new object. `rebuild` is true if a VM or a set is built again.
 */
export function notesOn(
  state: ClusterState,
  before: Declarable | undefined,
  after: Declarable,
  rebuild = false,
): Note[] {
  return [...notesOfKind(state, before, after, rebuild), ...followNotes(state, before, after)];
}

function notesOfKind(state: ClusterState, before: Declarable | undefined, after: Declarable, rebuild: boolean): Note[] {
  switch (after.kind) {
    case 'vm': {
      if (before?.kind !== 'vm')
        return [
          ...guestNotes(state, undefined, after, rebuild),
          ...loneHostNotes(state, undefined, after),
          ...exclusionNotes(undefined, after),
        ];
      // Both sides include their pending changes, so that the notes come when a change is requested.
      const earlier = before.pending === undefined ? before : { ...before, spec: wantedSpec(before) };
      const wanted = afterPending(state, after);
      return [
        ...pendingNotes(state, before, after),
        ...guestNotes(state, earlier, wanted, rebuild),
        ...ownVolumeNotes(state, earlier, wanted),
        ...loneHostNotes(state, earlier, wanted),
        ...exclusionNotes(before, after),
      ];
    }
    case 'vmset': {
      const set = before?.kind === 'vmset' ? before : undefined;
      const withTemplate = { ...after, template: specOf(after) };
      const members = set ? emptyMemberNotes(state, withTemplate, set.replicas) : newMemberNotes(state, withTemplate);
      // All members get the same template, so the first stands for them.
      const first = state.vm(memberName(after.name, 0));
      const lone =
        set && first ? loneHostNotes(state, { ...first, spec: specOf(set) }, { ...first, spec: specOf(after) }) : [];
      return [...guestNotes(state, set, after, rebuild), ...lone, ...members];
    }
    case 'network':
      if (before?.kind !== 'network') return networkNotes(state, undefined, after);
      return [...networkNotes(state, before, after), ...replacedNetworkLists(before, after)];
    case 'project':
      return projectNotes(before?.kind === 'project' ? before : undefined, after);
    case 'backupschedule':
      if (before?.kind !== 'backupschedule') return scheduleNotes(state, undefined, after);
      return withoutKnown(scheduleNotes(state, before, after), scheduleNotes(state, before, before));
    case 'backuptarget':
      return before === undefined ? targetNotes(after) : [];
    case 'image':
      return before === undefined ? [...imageNotes(state, after)] : [];
    case 'device':
      return [];
  }
}
