/** Schemas of the cluster's record, its settings and its join tokens. */

import { z } from 'zod';
import { hostRoleSchema, overcommitSchema } from '../host/host.ts';
import { restartLeaseSchema } from '../host/restarting.ts';
import { ownProfileSchema, PROFILES_MAX } from '../host/shaping.ts';
import { nameSchema } from '../names.ts';
import { addressSchema } from '../network/ip-schema.ts';
import { DEFAULT_STRATEGY, type Placement, type Strategy, strategySchema } from '../placement/placement.ts';
import type { Project } from '../project/project.ts';
import { recipientSchema } from '../secret/secret.ts';
import { since } from '../since.ts';
import { MERGES_MAX, mergeSchema, ticketSchema } from './merge.ts';
import { DEFAULT_REPLICA_WAIT_SECONDS } from './replica-wait.ts';
import { clusterSourcesSchema } from './sources.ts';

/** Settings for voters, leases and placement. */
export const clusterSettingsSchema = z.strictObject({
  /** Number of hosts that vote. Odd, because one voter more would not tolerate one more failure. */
  voters: z.literal([1, 3, 5, 7]),
  /**
   * Seconds for which a voter must be unreachable before another host replaces it. A host that was lost must be
   * reachable for the same time before it gets its vote back.
   */
  replaceAfterSeconds: z.int().min(5).max(604_800),
  /** Placement strategy of VMs that do not name one; the default of n3x when absent. */
  strategy: strategySchema.optional(),
  /** Lifetime of a host's lease in seconds. `lease-timing.ts` explains this and the next two settings. */
  leaseTtlSeconds: z.int().min(2).max(60).optional(),
  /** How far off the rate of any host's clock may be, in percent. */
  clockErrorPercent: z.number().min(0.1).max(20).optional(),
  /** Time in ms that a host reserves for stopping its fenced VMs. */
  fenceMarginMs: z.int().min(100).max(10_000).optional(),
  /** Lifetime in seconds of the lease for a planned restart of n3xd, 0 for none; see `restart-lease.ts`. */
  restartLeaseSeconds: restartLeaseSchema.optional(),
  /** Seconds for which agents keep their VMs if most of them are lost, 0 for none; see `outage.ts`. */
  outageWaitSeconds: z.int().min(0).max(3_600).optional(),
  /** Seconds for which a VM waits for its lost host, before it fails over and loses writes; see `replica-wait.ts`. */
  replicaWaitSeconds: z.int().min(0).max(3_600).optional(),
  /**
   * Whether the cluster leaves its backup targets and channels alone: it runs no backup schedule, prunes nothing by
   * itself, and sends no warning. A restore sets it, because the original cluster may still use them.
   */
  paused: since(9, 'refuse', z.boolean().optional()),
  /** Whether all stopped VMs keep their vCPUs and memory. True when absent. */
  reserveStopped: z.boolean().optional(),
  /** Virtual CPUs per thread, on hosts that configure neither `overcommit.vcpu` nor `capacity.vcpu`. 1 when absent. */
  vcpuOvercommit: overcommitSchema.optional(),
  /** The cluster's virtual IP, which follows the leader. Absent or empty for none. */
  address: z.union([z.literal(''), addressSchema]).optional(),
});
/** Settings for voters, leases and placement. */
export type ClusterSettings = z.infer<typeof clusterSettingsSchema>;

/** The settings that every cluster has. */
export const DEFAULT_CLUSTER_SETTINGS: ClusterSettings = { voters: 3, replaceAfterSeconds: 60 };

/** What `cluster init` chooses. Up to command format 8, an upgraded cluster lacks the later settings. */
export const NEW_CLUSTER_SETTINGS = {
  ...DEFAULT_CLUSTER_SETTINGS,
  // Most guests are idle.
  vcpuOvercommit: 4,
  replicaWaitSeconds: DEFAULT_REPLICA_WAIT_SECONDS,
  reserveStopped: false,
} as const satisfies ClusterSettings;

/** A recovery: the cluster continued under a new id, from a log or backup that may have been incomplete. */
export const recoverySchema = z.strictObject({
  /** The id before the recovery. Hosts that still use it are refused. */
  fromClusterId: z.string().regex(/^[0-9a-f]{32}$/),
  atMs: z.number(),
  cause: z.enum(['quorumLost', 'restored']),
  /** The last index that was carried over. */
  lastIndex: z.int().min(0),
  /**
   * The log index at which the cluster continued. The state knows nothing of what happened between `lastIndex` and
   * this.
   */
  index: z.int().min(1),
  /** The backup target that `cluster restore` took the state from. */
  target: nameSchema.optional(),
  /** The id of that state in the target. */
  state: z.string().max(64).optional(),
});
/** A recovery: the cluster continued under a new id. */
export type Recovery = z.infer<typeof recoverySchema>;

/** Maximum number of recoveries that are kept. The oldest is dropped first. */
export const RECOVERIES_MAX = 64;

/** A host that has left or was removed. The key of a compromised one cannot join again. */
export const formerHostSchema = z.strictObject({
  id: z.int().min(1),
  name: nameSchema,
  peerId: z.string().max(128),
  compromised: z.boolean(),
});
/** A host that has left or was removed. */
export type FormerHost = z.infer<typeof formerHostSchema>;

/** Maximum number of former hosts that are kept. Compromised ones are dropped last. */
export const FORMER_HOSTS_MAX = 64;

/** The cluster. It has exactly one record. */
export const clusterSchema = z.strictObject({
  kind: z.literal('cluster'),
  /** 128 random bits in hex, created by `cluster init`. Part of every peer handshake. */
  id: z.string().regex(/^[0-9a-f]{32}$/),
  name: nameSchema,
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
  /** The id that the next host gets. */
  nextHostId: z.int().min(1),
  /** The ordinal that the next VM gets. Its vsock CID, MACs and tap names are derived from it. */
  nextVmOrdinal: z.int().min(1),
  /** Bits that are flipped in every allocated MAC, so that clusters on one network differ. 0 when absent. */
  macMask: z.int().min(0).max(0xff_ffff).optional(),
  /**
   * The command format in force: the version of the log's commands and of the rules that apply them. Every member
   * understands it.
   */
  commandFormat: z.int().min(1),
  settings: clusterSettingsSchema,
  /**
   * The longest time in ms that a leader must wait for a lease to expire, under any settings that the cluster has had.
   * Absent until the settings first change.
   */
  longestLeaseMs: z.int().optional(),
  /**
   * The wall-clock time at which the whole cluster last came back from an outage, while it had VMs with a maximum data
   * loss.
   */
  resumedAtMs: z.number().optional(),
  /** The term in which the last outage was recorded. The reports of other hosts about it are left out. */
  outageTerm: z.int().optional(),
  /** Index of the last change to a policy, or to what a project approves. Absent before the first. */
  accessIndex: z.int().optional(),
  /** The public half of the key that opens the secrets in a backup. */
  recoveryRecipient: recipientSchema.optional(),
  /** The versions of nixpkgs and microvm.nix for new builds. Absent before the first build. */
  sources: clusterSourcesSchema.optional(),
  /**
   * The link profiles (latency, bandwidth and loss for traffic shaping) that users have defined. Absent before the
   * first.
   */
  linkProfiles: z.array(ownProfileSchema).max(PROFILES_MAX).optional(),
  /** The host that got the last VM placed by `round-robin`. */
  lastTurnHostId: z.int().min(1).optional(),
  /** Oldest first; absent before the first. */
  formerHosts: z.array(formerHostSchema).max(FORMER_HOSTS_MAX).optional(),
  /** Oldest first; absent when the cluster was never recovered. */
  recoveries: z.array(recoverySchema).max(RECOVERIES_MAX).optional(),
  /** The clusters whose only host has joined with its objects, oldest first. Absent before the first. */
  merges: z.array(mergeSchema).max(MERGES_MAX).optional(),
});
export type Cluster = z.infer<typeof clusterSchema>;

/** Whether backup schedules, automatic prunes and notifications are paused. */
export function isPaused(cluster: Cluster | undefined): boolean {
  return cluster?.settings.paused === true;
}

/** What a paused cluster tells its owner. */
export const PAUSED_TEXT =
  'backup schedules, prunes and notifications are paused, as after a restore: unless this is a drill, run `n3xctl cluster set paused=off`';

/** The id of a cluster, and those that it had before its recoveries. */
export function lineageOf({ id, recoveries = [] }: Cluster): string[] {
  return [id, ...recoveries.map(({ fromClusterId }) => fromClusterId)];
}

/** Whether a Raft index is from a time that a recovery of the cluster has lost. */
export function isLostIndex(cluster: Cluster | undefined, index: number): boolean {
  return cluster?.recoveries?.some((one) => index > one.lastIndex && index <= one.index) === true;
}

/** The placement strategy of a VM: its own, else its project's, else the cluster's. */
export function strategyOf(
  cluster: Cluster | undefined,
  project: Pick<Project, 'strategy'> | undefined,
  placement: Placement,
): Strategy {
  return placement.strategy ?? project?.strategy ?? cluster?.settings.strategy ?? DEFAULT_STRATEGY;
}

/** A join token. The secret itself is never stored. */
export const tokenSchema = z.strictObject({
  kind: z.literal('token'),
  /** Public part: 16 hex digits. */
  id: z.string().regex(/^[0-9a-f]{16}$/),
  /** SHA-256 of the secret, in hex. */
  secretHash: z.string().regex(/^[0-9a-f]{64}$/),
  role: hostRoleSchema.optional(),
  createdAtMs: z.number(),
  expiresAtMs: z.number(),
  modifiedIndex: z.int(),
  /**
   * Set for the token of a host's installation. It admits only the host with this peer id, under the name `forName`.
   */
  forPeer: z.string().optional(),
  forName: z.string().optional(),
  /** Set while a host prepares to join with it, and to bring the objects of its own cluster. */
  ticket: ticketSchema.optional(),
  /** The host that used it. */
  usedBy: z.strictObject({ hostId: z.int(), peerId: z.string() }).optional(),
});
/** A join token. */
export type Token = z.infer<typeof tokenSchema>;
