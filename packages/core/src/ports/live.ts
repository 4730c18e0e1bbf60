/**
 * The actions and observations of the VM driver for live migrations. The field `move` is always the Raft index at which
 * the migration began.
 */

import type { LiveProgress } from '../model/move/live.ts';
import type { AttachedVolume } from '../model/volume/volume.ts';
import type { PartRef } from './snapshots.ts';

/**
 * Starts the new process as the receiver of a live migration. Its epoch equals the migration's `move`. The process
 * never executes its guest before `resume`. It gets new copies of the volumes that have no mirror, and exits if the
 * transfer breaks before it is complete.
 */
export interface Incoming {
  readonly sourceId: number;
  /**
   * Set for a guest that has switched in place to the system of the `current` runner: the runner that it had booted.
   * The process starts from this one, which is `oldRunner`.
   */
  readonly booted?: string | undefined;
  /** By volume uid: the space that the volume uses, and a snapshot on this host that can be the base of its copy. */
  readonly copies: Readonly<Record<string, { readonly usedBytes: number; readonly base: PartRef | undefined }>>;
}

/** Identifies a VM and one of its migrations. */
interface MoveRef {
  readonly name: string;
  readonly uid: string;
  readonly move: number;
}

/** An action of a live migration. */
export type LiveAction =
  /** Begin to send the running guest to the receiver on `targetId`. Observations show the progress. */
  | (MoveRef & {
      readonly type: 'send';
      readonly targetId: number;
      readonly volumes: readonly AttachedVolume[];
      readonly mibPerSecond?: number | undefined;
    })
  /**
   * End this host's transfer, and let its guest execute. On a receiver, the copies become the volumes, and `isReady`
   * replaces the first probe. Does nothing if the VM has no process that belongs to this migration.
   */
  | (MoveRef & { readonly type: 'resume'; readonly volumes: readonly AttachedVolume[]; readonly isReady: boolean });

/**
 * One side of a live migration. It outlives the daemon, the process and a power cut. Only a stop, the next start or the sender's
 * `resume` removes it.
 */
export interface Transfer {
  readonly move: number;
  readonly side: 'sender' | 'receiver';
  /**
   * - `letGo`: the sender has sent everything, and stays paused.
   * - `whole`: the receiver has everything, its copies are durable, and the sender has reported `letGo`.
   * - `broken`: the transfer cannot continue, and the guest may be paused.
   *
   * After a restart of the daemon, every phase but `resumed` is `broken`.
   */
  readonly phase: 'copying' | 'letGo' | 'whole' | 'broken' | 'resumed';
  readonly progress?: LiveProgress | undefined;
  /** With `letGo`: when that phase began, on the boot clock. */
  readonly sinceMs?: number | undefined;
  /** With `broken`: the cause, in one line. */
  readonly problem?: string | undefined;
  /** With `resumed`: how long the guest was paused. */
  readonly pauseMs?: number | undefined;
}

/**
 * Whether a live migration is in progress, so that the guest may be paused for it. Only `resume` may then unpause the
 * guest.
 */
export function isMigrationUnderWay(transfer: Pick<Transfer, 'phase'> | undefined): boolean {
  return transfer !== undefined && transfer.phase !== 'resumed';
}
