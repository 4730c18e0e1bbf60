/** Planted bugs of `n3xctl apply`. */
import type { Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'collections', profile: 'calm', hosts: 3 } as const;

/** The planted bugs. */
export const COLLECTION_MUTATIONS: readonly Mutation[] = [
  {
    ...WHERE,
    name: 'apply-ignores-its-base',
    summary: 'an apply takes effect although its plan is outdated',
    rewrites: [{ find: 'baseOf(tx.state, name, items) !== base', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'base-without-members',
    summary: 'a plan holds although its collection has a new member',
    rewrites: [{ find: ', ...membersOf(state, collection)]', replace: ']' }],
  },
  {
    ...WHERE,
    name: 'half-an-apply',
    summary: 'a refused apply keeps its first steps',
    rewrites: [{ find: 'attempt.steps.toReversed()', replace: 'attempt.steps.slice(0, 0)' }],
  },
  {
    ...WHERE,
    name: 'undo-in-wrong-order',
    summary: 'a refused apply takes its steps back in the wrong order',
    rewrites: [{ find: 'attempt.steps.toReversed()', replace: 'attempt.steps' }],
  },
  {
    ...WHERE,
    name: 'volumes-share-a-uid',
    summary: 'two new VMs of one apply get the same volume',
    rewrites: [{ find: 'tx.newVolumes += vmVolumes(draft.vm).length;', replace: '' }],
  },
  {
    ...WHERE,
    name: 'prune-deletes-data',
    summary: 'a pruned VM loses its volumes',
    rewrites: [{ find: "'vmSetDelete', name, keepVolumes: true", replace: "'vmSetDelete', name" }],
  },
  {
    ...WHERE,
    name: 'prune-all-collections',
    summary: 'an apply prunes the objects of other collections',
    rewrites: [{ find: 'object.collection?.name === collection)', replace: 'object.collection !== undefined)' }],
  },
  {
    ...WHERE,
    name: 'takes-unasked',
    summary: 'an apply changes a foreign object without --take',
    rewrites: [{ find: 'isForeign && !take', replace: 'false' }],
  },
];
