/** All inputs of a loop. The daemon and the simulator use nothing else. */

import type { Command } from '../machine/command.ts';
import type { Permit } from '../model/actor.ts';
import type { HostFacts, HostSettings } from '../model/host.ts';
import type { DriverOutcome, ObservedVm } from '../ports/driver.ts';
import type { FenceOutcome } from '../ports/fence.ts';
import type { FoundMirrors } from '../ports/mirrors.ts';
import type { NetworkFacts, ObservedNetwork } from '../ports/networks.ts';
import type { ObservedSnapshot } from '../ports/snapshots.ts';
import type { HeldRunner } from '../ports/standby.ts';
import type { StorageOutcome } from '../ports/storage.ts';
import type { ObservedSystem, SystemOutcome } from '../ports/system.ts';
import type { ObservedCopy, ObservedVolume, VolumeOutcome } from '../ports/volumes.ts';
import type { NodeId } from '../raft/types.ts';
import type { PeerMessage } from '../wire/peer-message.ts';

/**
 * Whether the effects of `input` may depend on the time, so that `HostLoop.clock` must be called before it.
 * `leasedReads`: whether the option `reads` is `lease`.
 */
export function restsOnClock(input: LoopInput, leasedReads: boolean): boolean {
  if (input.type === 'tick' || input.type === 'restarting') return true;
  if (input.type !== 'received') return false;
  if (input.message.type === 'leaseRenew') return true;
  if (!leasedReads || input.message.type !== 'raft') return false;
  const { type } = input.message.message;
  return type === 'MsgHeartbeat' || type === 'MsgReadIndex';
}

/** One input. */
export type LoopInput =
  /**
   * Time has passed. `nowMs` is monotonic (boot time), `wallMs` is the wall clock. Comes every `tickMs` of the options.
   */
  | { readonly type: 'tick'; readonly nowMs: number; readonly wallMs: number }
  /** The wake-up that the loop requested with `wakeMs`. */
  | { readonly type: 'wake' }
  /** `peerId` is the key that the sender's connection has proven. */
  | {
      readonly type: 'received';
      readonly from: NodeId;
      readonly peerId?: string | undefined;
      readonly message: PeerMessage;
    }
  /** The stream to a peer has opened or broken. */
  | { readonly type: 'peer'; readonly id: NodeId; readonly connected: boolean }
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
  | { readonly type: 'driverDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** The driver's observation: all VMs on the host. */
  | { readonly type: 'observed'; readonly vms: readonly ObservedVm[] }
  | { readonly type: 'volumeDone'; readonly token: number; readonly outcome: VolumeOutcome }
  /** The contents of the host's pools: all volumes, and all copies that are not volumes yet. */
  | {
      readonly type: 'volumesObserved';
      readonly volumes: readonly ObservedVolume[];
      readonly copies: readonly ObservedCopy[];
    }
  | { readonly type: 'snapshotDone'; readonly token: number; readonly outcome: VolumeOutcome }
  /** All snapshots in the host's pools. */
  | { readonly type: 'snapshotsObserved'; readonly snapshots: readonly ObservedSnapshot[] }
  | { readonly type: 'standbyDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** All runners that the host holds in advance. */
  | { readonly type: 'standbyObserved'; readonly held: readonly HeldRunner[] }
  | { readonly type: 'mirrorDone'; readonly token: number; readonly outcome: DriverOutcome }
  /** Never comes on a host without mirrored pools. */
  | ({ readonly type: 'mirrorsObserved' } & FoundMirrors)
  /** The networks that n3x connects on this host, and what the host has found out about itself. */
  | { readonly type: 'networksObserved'; readonly networks: readonly ObservedNetwork[]; readonly facts: NetworkFacts }
  | { readonly type: 'systemDone'; readonly token: number; readonly outcome: SystemOutcome }
  /** The NixOS system of the host. Never comes on a host without NixOS. */
  | { readonly type: 'systemObserved'; readonly system: ObservedSystem }
  /** Information about the host, at start and after each reload of its configuration. */
  | {
      readonly type: 'hostInfo';
      readonly addresses: readonly string[];
      readonly settings: HostSettings;
      readonly facts: HostFacts;
    }
  /** The result of arming the dead-man's switch for this deadline. */
  | { readonly type: 'fenceArmed'; readonly deadlineMs: number; readonly outcome: FenceOutcome }
  /** Transfer leadership, if this host has it, before the daemon stops. */
  | { readonly type: 'handOver' }
  /** Ask for a restart lease before a planned restart. `HostLoop.restartLease` shows the result. */
  | { readonly type: 'restarting' };
