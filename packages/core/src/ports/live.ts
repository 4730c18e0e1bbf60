/** The driver's part in live migrations. `move` is always the Raft index at which the move began. */

import type { LiveProgress } from '../model/move/live.ts';
import type { AttachedVolume } from '../model/volume/volume.ts';
import type { PartRef } from './snapshots.ts';

/**
 * Makes the new process a receiver, whose epoch is its move. The process never executes its guest before `resume`. It gets
 * new copies in the place of volumes without a mirror, and ends if its transfer breaks before it is whole.
 */
export interface Incoming {
  readonly sourceId: number;
  /** Set for a guest that has switched to the system of `current`. The process starts from this runner, which is `oldRunner`. */
  readonly booted?: string | undefined;
  /** By uid of a volume: the room that it takes, and a snapshot on this host from which its copy may begin. */
  readonly copies: Readonly<Record<string, { readonly usedBytes: number; readonly base: PartRef | undefined }>>;
}

interface OfMove {
  readonly name: string;
  readonly uid: string;
  readonly move: number;
}

/** An action of a live migration. */
export type LiveAction =
  /** Begin to send the running guest to the receiver on `targetId`. Observations show how that goes on. */
  | (OfMove & {
      readonly type: 'send';
      readonly targetId: number;
      readonly volumes: readonly AttachedVolume[];
      readonly mibPerSecond?: number | undefined;
    })
  /**
   * End this host's transfer, and let its guest execute. A receiver's copies become the volumes, and `isReady` replaces the
   * first probe. Does nothing without a process of this move.
   */
  | (OfMove & { readonly type: 'resume'; readonly volumes: readonly AttachedVolume[]; readonly isReady: boolean });

/**
 * One side of a live migration. It outlives the daemon, the process and a power cut. Only a stop, the next start or the sender's
 * `resume` removes it.
 */
export interface Transfer {
  readonly move: number;
  readonly side: 'sender' | 'receiver';
  /**
   * `letGo`: the sender has sent everything, and stays paused. `whole`: the receiver has everything, its copies are durable,
   * and the sender has said that it let go. `broken`: it cannot go on, and the guest may be paused. After a restart of the
   * daemon, every phase but `resumed` is `broken`.
   */
  readonly phase: 'copying' | 'letGo' | 'whole' | 'broken' | 'resumed';
  readonly progress?: LiveProgress | undefined;
  /** With `letGo`: its time on the boot clock. */
  readonly sinceMs?: number | undefined;
  /** With `broken`: the cause, in one line. */
  readonly problem?: string | undefined;
  /** With `resumed`: how long the guest stood still. */
  readonly pauseMs?: number | undefined;
}

/** Whether a guest may be paused for a live migration. Then only `resume` may let it go on. */
export function isUnderWay(transfer: Pick<Transfer, 'phase'> | undefined): boolean {
  return transfer !== undefined && transfer.phase !== 'resumed';
}
