/** Planted bugs of snapshots: sending, assembling, and the log afterwards. */
import { doubledPieces, SMALL_PIECES } from './circumstances.ts';
import { bug, type Mutation } from './mutation.ts';
/** The planted bugs of snapshots. */
export const SNAPSHOT_MUTATIONS: readonly Mutation[] = [
  bug(
    'piece-taken-twice',
    'a piece that comes twice counts as the next one',
    { budget: 60, workload: 'writes', make: doubledPieces },
    { find: 'chunk.offset !== staging.next ||', replace: '' },
    SMALL_PIECES,
  ),
  bug(
    'snapshot-without-configuration',
    'a host takes the state of a snapshot and not its configuration',
    { budget: 20, workload: 'writes' },
    { find: 'adoptConfState(r, snapshot.confState);', replace: '' },
  ),
  bug(
    'snapshot-without-request-ids',
    'a snapshot lacks the results of requests',
    { budget: 20, workload: 'writes' },
    {
      find: 'this.#applied, this.#host.records(),',
      replace: "this.#applied, [...this.#host.records()].filter(([key]) => !key.startsWith('request/')),",
    },
  ),
];
