/** All inputs of a loop. The daemon and the simulator use nothing else. */

import type { Command } from '../machine/command.ts';
import type { Permit } from '../model/user/actor.ts';
import type { DriverInput } from '../ports/driver-input.ts';
import type { FenceOutcome } from '../ports/fence.ts';
import type { StorageOutcome } from '../ports/storage.ts';
import type { NodeId } from '../raft/types.ts';
import type { PeerMessage } from '../wire/peer-message.ts';

/**
 * Whether the effects of `input` may depend on the time, so that `HostLoop.clock` must be called before it.
 * `leasedReads`: whether the option `reads` is `lease`.
 */
export function dependsOnClock(input: LoopInput, leasedReads: boolean): boolean {
  if (input.type === 'tick' || input.type === 'restarting') return true;
  if (input.type !== 'received') return false;
  if (input.message.type === 'leaseRenew' || input.message.type === 'reports') return true;
  if (!leasedReads || input.message.type !== 'raft') return false;
  const { type } = input.message.message;
  return type === 'MsgHeartbeat' || type === 'MsgReadIndex';
}

/** An event that the shell (the daemon or the simulator) passes to the loop. */
export type LoopInput =
  /**
   * Time has passed. `nowMs` is monotonic (boot time), `wallMs` is the wall clock. `HostLoop.nextTickMs` says when.
   */
  | { readonly type: 'tick'; readonly nowMs: number; readonly wallMs: number }
  /** The wake-up that the loop requested with `wakeMs`. */
  | { readonly type: 'wake' }
  /** A message from another host. `peerId` is the key that the sender's connection has proven. */
  | {
      readonly type: 'received';
      readonly from: NodeId;
      readonly peerId?: string | undefined;
      readonly message: PeerMessage;
    }
  /** The stream to a peer has opened or broken. */
  | { readonly type: 'peer'; readonly id: NodeId; readonly connected: boolean }
  // The storage write with this token has ended.
  | { readonly type: 'stored'; readonly token: number; readonly outcome: StorageOutcome }
  /** A client's command. It takes effect once, and is answered through `ClientPort.commandDone`. */
  | {
      readonly type: 'command';
      readonly id: number;
      readonly requestId: string;
      readonly command: Command;
      /** The user behind the request. */
      readonly principal?: string;
      /** How the request was allowed. */
      readonly permit?: Permit;
      /** Monotonic time by which it must be answered. */
      readonly deadlineMs: number;
    }
  /** A client wants to read the latest committed state. Answered through `ClientPort.readDone`. */
  | { readonly type: 'read'; readonly id: number; readonly deadlineMs: number }
  /** The client is gone, so its answer may be dropped. */
  | { readonly type: 'cancel'; readonly id: number }
  | DriverInput
  /** The result of arming the fencing watchdog for this deadline. */
  | { readonly type: 'fenceArmed'; readonly deadlineMs: number; readonly outcome: FenceOutcome }
  /** Transfer leadership, if this host has it, before the daemon stops. */
  | { readonly type: 'handOver' }
  /** Ask for a restart lease before a planned restart, or a shutdown of the host. `HostLoop.restartLease` shows the result. */
  | { readonly type: 'restarting'; readonly cause?: 'shutdown' | undefined }
  /** The host shuts down, all its guests have ended, and its driver starts no more. */
  | { readonly type: 'guestsOff' }
  /**
   * An operator says that all other hosts are off. This host then runs its VMs without a lease from a leader, until it
   * hears one. It is ignored while the host has a leader. `HostLoop.runsAlone` shows the result.
   */
  | { readonly type: 'runAlone' }
  /** A peer has refused a stream, because this host is not a member. */
  | { readonly type: 'refused'; readonly id: NodeId }
  /** Another member says that the cluster was recovered without this host. */
  | { readonly type: 'excluded' };
