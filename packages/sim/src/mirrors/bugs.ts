/** Planted bugs of mirrors. `search-thread.ts` looks for each one. */
import type { MirrorEngine } from '@n3x/core/model/mirror';
import type { Rewrite } from '../mutations/rewrite.ts';

/** One planted bug. */
export interface MirrorBug extends Rewrite {
  readonly summary: string;
  readonly engine: MirrorEngine;
  /** The search begins at this seed, which found the bug when it was planted. */
  readonly seed: number;
}

const DRBD_STEP = { engine: 'drbd', file: 'host/mirrors/drbd-step' } as const;

/** The planted bugs of mirrors. */
export const MIRROR_BUGS: readonly MirrorBug[] = [
  {
    ...{ summary: 'a peer that is behind takes over', seed: 2, engine: 'drbd', file: 'model/mirror' },
    ...{ find: ' && mirror.peer.inSync)', replace: ')' },
  },
  {
    ...{ summary: 'a primary goes on alone before the log knows', seed: 2, ...DRBD_STEP },
    ...{ find: 'if (known.mirror.granted === ask) return', replace: 'return' },
  },
  {
    ...{ summary: 'a late report declares the peer in sync', seed: 12, engine: 'drbd', file: 'machine/mirror/mirror' },
    ...{ find: ' || found.mirror.revision !== command.revision', replace: '' },
  },
  {
    ...{ summary: 'the owner offers to lose a split brain', seed: 22, ...DRBD_STEP },
    ...{ find: "type: 'connect', discards: false", replace: "type: 'connect', discards: true" },
  },
  {
    ...{ summary: 'a lost image is filled from a peer that is behind', seed: 100, ...DRBD_STEP },
    ...{ find: '!volume.created || inSync', replace: 'true' },
  },
  {
    ...{ summary: 'a host that was taken over stays frozen', seed: 134, ...DRBD_STEP },
    ...{ find: "'close', isTakenOver: true", replace: "'close', isTakenOver: false" },
  },
  {
    ...{ summary: 'the former client is not shut out', seed: 1, engine: 'rbd', file: 'host/mirrors/rbd-step' },
    ...{ find: ', ...former }', replace: ' }' },
  },
  {
    ...{ summary: 'a guest starts before its client is recorded', seed: 6, engine: 'rbd', file: 'host/mirrors/gate' },
    ...{ find: 'isRecorded(known, found)', replace: 'volume.created' },
  },
];
