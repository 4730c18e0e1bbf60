/** Planted bugs of `n3xctl apply`. */
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'collections', profile: 'calm', hosts: 3 } as const;

export const COLLECTION_MUTATIONS: readonly Mutation[] = [
  bug('apply-ignores-its-base', 'an apply takes effect although its plan is outdated', WHERE, {
    find: 'baseOf(tx.state, name, items) !== base',
    replace: 'false',
  }),
  bug('base-without-members', 'a plan holds although its collection has a new member', WHERE, {
    find: ', ...membersOf(state, collection)]',
    replace: ']',
  }),
  bug('half-an-apply', 'a refused apply keeps its first steps', WHERE, {
    find: 'attempt.steps.toReversed()',
    replace: 'attempt.steps.slice(0, 0)',
  }),
  bug('undo-in-wrong-order', 'a refused apply takes its steps back in the wrong order', WHERE, {
    find: 'attempt.steps.toReversed()',
    replace: 'attempt.steps',
  }),
  bug('volumes-share-a-uid', 'two new VMs of one apply get the same volume', WHERE, {
    find: 'tx.newVolumes += vmVolumes(draft.vm).length;',
    replace: '',
  }),
  bug('added-volumes-share-a-uid', 'two volumes that one apply adds are the same', WHERE, {
    find: 'tx.newVolumes += 1;',
    replace: '',
  }),
  bug('added-volume-comes-first', 'a new volume gives the other disks of its guest other names', WHERE, {
    find: 'vmVolumes(vm).toSpliced(at, 0, volume)',
    replace: 'vmVolumes(vm).toSpliced(0, 0, volume)',
  }),
  bug('prune-deletes-data', 'a pruned VM loses its volumes', WHERE, {
    find: "'vmSetDelete', name, keepVolumes: true",
    replace: "'vmSetDelete', name",
  }),
  bug('prune-all-collections', 'an apply prunes the objects of other collections', WHERE, {
    find: 'object.collection?.name === collection)',
    replace: 'object.collection !== undefined)',
  }),
  bug('takes-unasked', 'an apply changes a foreign object without --take', WHERE, {
    find: 'isForeign && !take',
    replace: 'false',
  }),
];
