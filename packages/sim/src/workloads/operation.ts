/**
 * Defines workloads and the operations of their clients. Each operation concerns one object, whose history is checked.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ClusterSettings } from '@n3x/core/model/cluster/cluster';
import type { MirrorEngine } from '@n3x/core/model/mirror/mirror';
import type { AimedRates } from '../faults/aims.ts';

/**
 * A client's view of a VM. It has only the fields that users control, since the other fields change without a request.
 */
export interface VmView {
  readonly uid: string;
  readonly vcpu: number;
  readonly power: 'running' | 'stopped';
  readonly restarts: number;
  readonly deleting: boolean;
}

/** What a read finds. `vm` and `token` are null if the object is of the other kind, or does not exist. */
export interface ReadResult {
  readonly vm: VmView | null;
  /** Secret hash of a token. */
  readonly token: string | null;
  /** The index of the object's last change, or 0 if it does not exist. Conditional writes name it. */
  readonly modifiedIndex: number;
}

/** A request of a client. */
export type Operation =
  | {
      readonly type: 'write';
      /** The object: `vm/web` or `token/00..`. */
      readonly object: string;
      readonly command: Command;
      /** The client's last view of the object, for a conditional write. */
      readonly expected?: VmView;
    }
  | { readonly type: 'read'; readonly object: string };

/** An operation that is fixed in advance instead of chosen at random. It is plain data. */
export interface ScriptedOperation {
  /** Time in ms after the end of the setup. Later if the client is still busy. */
  readonly atMs: number;
  readonly client: number;
  readonly requestId: string;
  readonly operation: Operation;
}

/** The answer that ends an operation. An operation that gets no answer may have taken effect, or may still do so. */
export type Answer =
  | { readonly type: 'written'; readonly result: CommandResult }
  | { readonly type: 'read'; readonly found: ReadResult }
  /** It had no effect and never will. */
  | { readonly type: 'none' };

/** The input for choosing the next random operation. */
export interface OperationSource {
  readonly random: Random;
  /** Unique in the run. */
  readonly sequence: number;
  /** The result of this client's last read of an object. */
  lastRead(object: string): ReadResult | undefined;
}

/** Defines what clients do in a run. Most optional fields add further users, faults or checks. */
export interface Workload {
  readonly name: string;
  /** One line for the simulator's command `list`. */
  readonly summary: string;
  /** Number of ordinary clients, which get their operations from `next`. */
  readonly clients: number;
  /** Mean pause of a client between two operations, in ms. */
  readonly pauseMs: number;
  /** Whether hosts join and leave during the run. */
  readonly membership: boolean;
  /** Adds clients of locks. */
  readonly locks?: true;
  /** Adds users who drain hosts and move VMs. */
  readonly moves?: true;
  /** With `moves`: those users also create VMs with a host-loss grace period, and change that period. */
  readonly graces?: true;
  /** Adds users who roll out new NixOS systems. */
  readonly rollouts?: true;
  /** With `rollouts`: those users keep sets of VMs, drain hosts too, and roll out only new kernels. */
  readonly upkeep?: true;
  /** Hosts in a rollout need slots of the same locks that clients claim. */
  readonly sharedLocks?: true;
  /** Hosts run hooks before and after their turns in rollouts. */
  readonly hooks?: true;
  /** Adds users who manage detached volumes. */
  readonly volumeKeepers?: true;
  /** Adds users with their own microVMs, which n3x adopts and hands back. */
  readonly adoption?: true;
  /** Adds users who attach volumes to VMs and detach them. */
  readonly attachers?: true;
  /** Reinstalls machines while keeping the disks of their VMs. */
  readonly reinstalls?: true;
  /** Adds users who place VMs by hand. */
  readonly placers?: true;
  /** Adds users who cordon hosts: their pause in ms, and how rarely they uncordon one instead. */
  readonly cordons?: { readonly pauseMs: number; readonly uncordonOneIn: number };
  /** Adds clients of a network with few addresses. */
  readonly networks?: true;
  /** Adds users who manage sets of VMs. */
  readonly sets?: true;
  /** With `sets`: the sets are on a network, and compete for ports of the virtual IP. */
  readonly published?: true;
  /** With `sets`: the bad templates name a host that does not exist. */
  readonly stuck?: true;
  /** Builds use the cluster's pinned sources, and an administrator pins them to new versions. */
  readonly sources?: true;
  /** Adds users who get rights, use them and lose them. */
  readonly access?: true;
  /** Minimum number of agents at the start. */
  readonly agents?: number;
  /** Users send bursts of changes, and the last host has a link with low bandwidth. */
  readonly bursts?: true;
  /** The servers lose all agents for a while. */
  readonly uplink?: true;
  /** Removed hosts return. */
  readonly removals?: true;
  /** Links slow down gradually. */
  readonly congestion?: true;
  /** A second cluster is restored from an earlier state. */
  readonly lostChanges?: true;
  /** A record is altered outside the log on some hosts, so that their states differ. */
  readonly divergence?: true;
  /** In a cluster with more hosts than this, agents use relays. Default: as in n3xd. */
  readonly directHosts?: number;
  /** The hosts always work as they do under load. */
  readonly isLoaded?: true;
  /** Agents propose more than they may, and hosts change their roles. */
  readonly brokenAgents?: true;
  /** Adds VMs with secrets. */
  readonly secrets?: true | 'carried';
  /** Adds users who apply files. */
  readonly collections?: true;
  /**
   * Pools can take snapshots. Adds users who mostly work with those, with replicas or clones, or against protected VMs.
   */
  readonly data?: 'snapshots' | 'replicas' | 'protected' | 'clones';
  /**
   * With `data`: the disks are fragmented, so replicas and backups of running VMs use views. A view exposes a volume's
   * state at one moment without copying it.
   */
  readonly views?: true;
  /**
   * The cluster setting of this name: the seconds for which a VM waits for its lost host before it fails over to a
   * replica. Without it, failovers lose writes at once, as in an upgraded cluster.
   */
  readonly replicaWaitSeconds?: number;
  /** With replicas: the users only create their VMs, which are so large that not all fit after the loss of a host. */
  readonly isLeftAlone?: true;
  /** With `data`: adds backup targets that fail, users of backups, and wall clocks that jump by years. */
  readonly backups?: true;
  /** With `data`: adds an admin who keeps the quotas of disk and snapshots tight. */
  readonly quotas?: true;
  /** With `data`: these users also stop the VMs that they want to fail over. */
  readonly stops?: true;
  /** Machines have Nix stores, and hold runners in advance. Adds users who update VMs. */
  readonly standby?: true;
  /** Confines the agents. The last agent lies about its builds. */
  readonly vouching?: true;
  /** Adds channels with their receivers, and VMs whose warnings come and go. */
  readonly notifications?: true;
  /** Whether admins shape the links of hosts. */
  readonly shaping?: true;
  /** Adds guests with their own images and shares. Their users replace those of `data`. */
  readonly ownData?: true;
  /** With `ownData`: users leave that data alone until the guest's host has failed. */
  readonly lateAdoptions?: true;
  /** Whether users make copies of guests that have their own MACs, addresses and folders. */
  readonly twins?: true;
  /** Adds guests that need a credential and a bridge of their host. Their users replace those of `data`. */
  readonly needs?: true;
  /** Gives each host a second pool, and adds users who move volumes between the two. */
  readonly poolMoves?: true;
  /** Adds devices, and VMs that compete for them. */
  readonly devices?: true;
  /** Adds more VMs than fit. They release their reserved capacity while they are stopped. */
  readonly reservations?: true;
  /** Adds VMs that start after each other. */
  readonly startOrder?: true;
  /** Adds guests that ignore their power button. */
  readonly ignoredStops?: true;
  /** Admins deploy hosts whose configurations hand guests over. */
  readonly deploys?: true;
  /** The cluster follows a branch, to which users push. */
  readonly follows?: true;
  /** The cluster follows a branch with weekly commits, and nobody types a command. */
  readonly unattended?: true;
  /** Adds machines that run the installer. */
  readonly installs?: true;
  /** Adds guests that migrate live, and faults that target their migrations. */
  readonly live?: true;
  /** Adds guests that switch: they activate a new system without a reboot. */
  readonly switches?: true;
  /**
   * Adds users who request pending changes (which wait for a VM's next start), turn failover on and off, and restore
   * running VMs.
   */
  readonly pending?: true;
  /** Adds images, and VMs that need them. */
  readonly images?: true;
  /** Hosts have mirrored pools. Adds users who keep VMs on these engines. */
  readonly mirrors?: readonly MirrorEngine[];
  /** With `mirrors`: those users also grow volumes and replace peers. */
  readonly mirrorChanges?: true;
  /** With `mirrors`: the volumes are larger, and the disks below DRBD change blocks and refuse writes. */
  readonly mirrorDamage?: true;
  /** Number of voters. Default: all hosts, or all but one to keep the number odd. */
  readonly voters?: ClusterSettings['voters'];
  /** Machines fail permanently during the run, and others must replace them. */
  readonly casualties?: true;
  /** Faults at critical moments for this workload, in addition to the profile's faults. */
  readonly aims?: Partial<AimedRates>;
  /** Draws the next operation of an ordinary client. */
  next(source: OperationSource): Operation;
}

/** Reads an object from a state. */
export function readObject(state: ClusterState, object: string): ReadResult {
  const [kind, name = ''] = object.split('/');
  if (kind === 'token') {
    const token = state.table('token').get(name);
    return { vm: null, token: token?.secretHash ?? null, modifiedIndex: token?.modifiedIndex ?? 0 };
  }
  const vm = state.vm(name);
  if (vm === undefined) return { vm: null, token: null, modifiedIndex: 0 };
  const { uid, power, restarts, deleting, spec, modifiedIndex } = vm;
  return { vm: { uid, vcpu: spec.vcpu, power, restarts, deleting }, token: null, modifiedIndex };
}
