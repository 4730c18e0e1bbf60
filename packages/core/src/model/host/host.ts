/**
 * Schemas of a host, which is one n3xd with its data directory: its record, the facts that it detects, and its
 * settings.
 */

import { z } from 'zod';
import { divergenceSchema } from '../cluster/divergence.ts';
import { refusalSchema } from '../cluster/refusal.ts';
import { sourceRefsSchema } from '../cluster/sources.ts';
import { deploySchema } from '../deploy/deploy.ts';
import { processorSchema } from '../move/live.ts';
import { annotationsSchema, type Labels, labelsSchema, nameSchema, nixSystemSchema } from '../names.ts';
import { unmetNeedsSchema } from '../needs/setup.ts';
import { hostNetbootSchema } from '../netboot/boot-image.ts';
import { BLOCKED_NETWORKS_MAX, BRIDGES_MAX, blockedNetworkSchema } from '../network/bridge.ts';
import { trunkSchema } from '../network/trunk.ts';
import { vcpuFactor } from '../placement/vcpu-factor.ts';
import { sealKeysSchema } from '../secret/secret.ts';
import { since } from '../since.ts';
import { releasedGuestSchema, unmanagedGuestsSchema } from '../vm/claim.ts';
import { POOLS_MAX, poolFactsSchema, poolSettingsSchema } from '../volume/pool.ts';
import { diskTroubleSchema, TROUBLED_DISKS_MAX } from './disk-trouble.ts';
import { drainSchema } from './drain.ts';
import { endpointSchema } from './endpoint.ts';
import { hostHardwareSchema } from './hardware.ts';
import { hostTroubleSchema } from './host-trouble.ts';
import { hostPathsSchema } from './paths.ts';
import { powerMethodSchema } from './power-method.ts';
import { qemuFactsSchema } from './qemu.ts';
import { restartingSchema } from './restarting.ts';
import { hostShapeSchema } from './shaping.ts';
import { SHORTAGES_MAX, shortageSchema } from './space.ts';
import { missedSchema, witnessedSchema } from './witness.ts';

/** Maximum number of microVMs, and of volumes, that a host names in `unrecorded`. */
export const UNRECORDED_MAX = 64;
/** Maximum number of names in `setAside`. */
export const SET_ASIDE_MAX = 32;
/** Maximum number of addresses, and of ports, in `listeners`. */
export const LISTENERS_MAX = 32;
/** Maximum number of `networkProblems`. */
export const NETWORK_PROBLEMS_MAX = 16;
const unrecordedSchema = z.array(z.string().max(128)).max(UNRECORDED_MAX);

/**
 * The role that the operator wants. `server`: preferred as a voter. `agent`: follows the log and never votes. `auto`:
 * votes when the cluster needs it.
 */
export const hostRoleSchema = z.enum(['server', 'agent', 'auto']);
/** The role that the operator wants. */
export type HostRole = z.infer<typeof hostRoleSchema>;

/** Facts that a host detects about itself. */
export const hostFactsSchema = z.strictObject({
  system: nixSystemSchema,
  /** Logical CPUs. */
  vcpu: z.int().min(1),
  /** Physical memory in MiB. */
  memoryMib: z.int().min(1),
  /** Capabilities: `kvm` (seen to work), `microvm` (the host module is installed), `nix`, `nixos`, `systemd`. */
  features: z.array(z.string().max(32)).max(64),
  kernel: z.string().max(128),
  n3xVersion: z.string().max(32),
  /** Command formats that this build can apply: lowest and highest. */
  commandFormats: z.tuple([z.int(), z.int()]),
  /** Whether its fencing watchdog could be armed. `message` says how, or why not. Absent before the first attempt. */
  fence: z.strictObject({ works: z.boolean(), message: z.string().max(256) }).optional(),
  /**
   * Set if the kernel's watchdog resets the host when fencing fails: the maximum seconds until that reset. See
   * `kernel-watchdog.ts`.
   */
  resetSeconds: z.int().min(1).max(600).optional(),
  /** Why the host runs fenced VMs without the kernel's watchdog, although it should use that where it can. */
  kernelWatchdogProblem: since(9, 'omit', z.string().max(256).optional()),
  /**
   * The last VM that was frozen late, by how many ms, and when by the wall clock. Absent if the host's n3xd knows of
   * none.
   */
  lateFreeze: z.strictObject({ vm: z.string().max(128), lateMs: z.int(), atMs: z.int() }).optional(),
  /** Its pools as detected. Absent when it has not looked. */
  pools: z.array(poolFactsSchema).max(POOLS_MAX).optional(),
  /**
   * Leftovers of another cluster or host on its disks: microVMs by name, volumes by number. Absent if there are none.
   */
  others: z.strictObject({ vms: z.array(z.string().max(64)).max(64), volumes: z.int().min(0) }).optional(),
  /** The running microVMs that n3x does not manage. Absent if there are none. */
  unmanaged: since(9, 'omit', unmanagedGuestsSchema.optional()),
  /**
   * What the host has on its disks, but the cluster's state lacks since a recovery: microVMs by name, volumes as
   * `POOL/UID`.
   */
  unrecorded: z.strictObject({ vms: unrecordedSchema, volumes: unrecordedSchema }).optional(),
  /** The data that removals have set aside on it, as `OWNER@DATE-TIME`, the newest first. */
  setAside: z.array(z.string().max(128)).max(SET_ASIDE_MAX).optional(),
  /** How the host's own firewall blocks the traffic of VMs. Absent if it does not. */
  firewall: z.string().max(256).optional(),
  /**
   * Why it cannot shape the traffic of its VMs, that is, imitate a slow or lossy link. Absent if it can, or need not.
   */
  shaping: z.string().max(256).optional(),
  /** Its link for tagged VLANs. Absent if its configuration names none. */
  trunk: trunkSchema.optional(),
  /** Its bridges that n3x has not made. Absent if it cannot list them, and from older builds. */
  bridges: z.array(z.string().max(15)).max(BRIDGES_MAX).optional(),
  /** The networks whose VLANs its bridges do not carry. Absent if there are none. */
  blockedNetworks: z.array(blockedNetworkSchema).max(BLOCKED_NETWORKS_MAX).optional(),
  /**
   * Why networks do not work on it, each with a way out. Without `network`, the message is a whole clause about a part
   * that they share, such as the name server. Absent if all work.
   */
  networkProblems: since(
    9,
    'omit',
    z
      .array(z.strictObject({ network: nameSchema.optional(), message: z.string().max(512) }))
      .max(NETWORK_PROBLEMS_MAX)
      .optional(),
  ),
  /** Its addresses on all links, and the ports that its configuration gives to n3xd. Guests are kept from these. */
  listeners: since(
    9,
    'omit',
    z
      .strictObject({
        addresses: z.array(z.string().max(64)).max(LISTENERS_MAX),
        ports: z.array(z.int().min(1).max(65_535)).max(LISTENERS_MAX),
      })
      .optional(),
  ),
  /** Its paths to other hosts, and its addresses on VPNs. Absent if it has neither. */
  paths: since(9, 'omit', hostPathsSchema.optional()),
  /** Its hardware as of the start of its n3xd. Absent from older builds. */
  hardware: hostHardwareSchema.optional(),
  /** Its remote API. Absent if it does not listen. */
  api: endpointSchema.optional(),
  /** The version of the Cedar language that it reads. Absent: 4.5, the first in n3x. */
  policyLanguage: z.int().optional(),
  /** The flake references in its settings `nix.nixpkgs` and `nix.microvm`. */
  sources: sourceRefsSchema.optional(),
  /** What its QEMU supports. Absent if it cannot run image-based VMs. */
  qemu: qemuFactsSchema.optional(),
  /** Its CPU model and features. Absent if it cannot take part in live migrations. */
  processor: processorSchema.optional(),
  /** Whether its guests can get a vsock device. */
  vsock: z.boolean().optional(),
  /**
   * Set while a probe of the host, such as the test of KVM, gives no answer. `holdsStarts`: VMs do not start until the
   * next try.
   */
  doubt: z.strictObject({ message: z.string().max(256), holdsStarts: z.boolean() }).optional(),
  /** The keys of its configuration whose directories are on a tmpfs or ramfs. Absent if there are none. */
  inMemory: z
    .array(z.enum(['data_dir', 'microvm.state_dir']))
    .max(2)
    .optional(),
  /** Its disks whose SMART data shows a problem. Absent if there are none. */
  troubledDisks: z.array(diskTroubleSchema).max(TROUBLED_DISKS_MAX).optional(),
  /** Its file systems that are short of bytes or inodes. Absent if there are none. */
  shortages: z.array(shortageSchema).max(SHORTAGES_MAX).optional(),
  /** When the certificate of its remote API is valid, by the wall clock. Absent unless it is from a CA. */
  certificate: z.strictObject({ fromMs: z.int(), toMs: z.int() }).optional(),
  /** Why it cannot join the cluster of the token in its configuration. Only the only host of a cluster tries that. */
  joinProblem: since(9, 'omit', z.string().max(512).optional()),
  /** Its graphics cards, as text for people. Absent if it has none. */
  gpus: z.array(z.string().max(64)).max(16).optional(),
});
/** The capability of a host whose system n3x can change. */
export const NIXOS = 'nixos';
/** The capability of a host that has the programs for networks between hosts. */
export const NETWORKS = 'networks';

/** Facts that a host detects about itself. */
export type HostFacts = z.infer<typeof hostFactsSchema>;

/** Factor by which a host's resources may be overcommitted. */
export const overcommitSchema = z.number().min(0.1).max(100);
/** Relative cost of running VMs on a host. */
export const hostCostSchema = z.number().min(0).max(1_000_000);

/** Settings from the host's configuration file. */
export const hostSettingsSchema = z.strictObject({
  role: hostRoleSchema,
  labels: labelsSchema,
  /** Resources that VMs may use. Default: the detected ones. */
  capacity: z.strictObject({ vcpu: z.int().min(0).optional(), memoryMib: z.int().min(0).optional() }),
  /** Resources reserved for the host itself. */
  reserve: z.strictObject({ vcpu: z.int().min(0), memoryMib: z.int().min(0) }),
  /** Overcommit factors. Default: see {@link vcpuFactor}, and 1 for memory. */
  overcommit: z.strictObject({ vcpu: overcommitSchema.optional(), memory: overcommitSchema.optional() }).optional(),
  /** Its pools for volumes; absent when the file names none. */
  pools: z.array(poolSettingsSchema).max(POOLS_MAX).optional(),
  /** Relative cost of running VMs here, in any unit that all hosts share; 0 when absent. */
  cost: hostCostSchema.optional(),
});
/** Settings from the host's configuration file. */
export type HostSettings = z.infer<typeof hostSettingsSchema>;

/**
 * The host's membership in the Raft group, as of the last applied configuration. `lost`: the cluster was recovered or
 * restored without it. Its name, key and VMs are still known, and it becomes a member again once it has joined again.
 */
export const membershipSchema = z.enum(['joining', 'learner', 'voter', 'leaving', 'lost']);
/** The host's membership in the Raft group. */
export type Membership = z.infer<typeof membershipSchema>;

export const hostSchema = z.strictObject({
  kind: z.literal('host'),
  /** Its Raft node id: positive and never reused. */
  id: z.int().min(1),
  name: nameSchema,
  uid: z.string(),
  generation: z.int(),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  /** libp2p peer id, derived from the host's Ed25519 key. */
  peerId: z.string().max(128),
  /** The log index of the request that the host replace its keys. Absent once it has the new ones. */
  rekeyIndex: z.int().optional(),
  /** The public halves of its seal keys, newest first. Absent until the cluster has a secret. */
  sealKeys: sealKeysSchema.optional(),
  /** Multiaddrs without the peer id. */
  addresses: z.array(z.string().max(256)).max(16),
  settings: hostSettingsSchema,
  /** A copy of the cluster's setting, so that this record alone gives the host's capacity. */
  vcpuOvercommit: overcommitSchema.optional(),
  /** Absent until its first report. */
  facts: hostFactsSchema.optional(),
  membership: membershipSchema,
  /** Set by a recovery, until the host has compared its guests with the state; see `machine/host/awaited.ts`. */
  awaited: z.literal(true).optional(),
  /**
   * The ticket with which it has brought the objects of its own cluster, until it connects as a member. So long it may
   * still run its VMs in that cluster: none fails over, and its join does not expire.
   */
  mergeTicket: z.int().min(1).optional(),
  /** Set if it always boots from the network. */
  netboot: hostNetbootSchema.optional(),
  /** Set while it is leaving because of `host delete`. The key of a `compromised` host cannot join again. */
  removed: z.enum(['givenUp', 'compromised']).optional(),
  /** Whether the leader can reach it. For display and placement only; safety never depends on it. */
  reachable: z.boolean(),
  /** Why it counts as unreachable although its messages reach the leader. */
  trouble: hostTroubleSchema.optional(),
  /**
   * Set on an unreachable agent if most agents were lost at once. It keeps its VMs for the cluster's
   * `outageWaitSeconds`.
   */
  inOutage: z.literal(true).optional(),
  /** Wall clock when `reachable` last changed. Equals the time of the join while the host was never lost. */
  reachableSinceMs: z.number(),
  /** Wall clock since when an operator has cordoned it. Absent when it takes VMs. */
  cordonedSinceMs: z.number().optional(),
  /** Set while it is being drained, and after that until the drain is ended. */
  drain: drainSchema.optional(),
  /** Set while it holds, or may hold, the longer lease for a restart. */
  restarting: restartingSchema.optional(),
  /** Index of the entry in which it announced its shutdown. Absent once it is back. */
  shutdownIndex: z.int().min(1).optional(),
  /** Set once all its guests have ended in that shutdown. No fenced VM starts there while it is set. */
  guestsOff: z.literal(true).optional(),
  /** The guests with claims that n3x has handed back on it, while they are in `facts.unmanaged`. */
  released: z.array(releasedGuestSchema).optional(),
  /** Absent if it has all that guests need. */
  unmetNeeds: unmetNeedsSchema.optional(),
  /** Set while its state is known to differ from the state of others. */
  divergence: divergenceSchema.optional(),
  /** Set while a command of its workers or controllers keeps being refused. */
  refusal: refusalSchema.optional(),
  witnessed: witnessedSchema.optional(),
  /** Read it with `missedInOutage`. */
  missed: missedSchema.optional(),
  /** The last boot of its machine that the history knows. */
  machineBootId: z.string().max(64).optional(),
  /** How other hosts switch its power. Absent until a user sets it. */
  powerMethod: powerMethodSchema.optional(),
  /**
   * The order to shape its traffic with other hosts, which imitates a slow or lossy link. It stays set if the shaping
   * has failed.
   */
  shape: hostShapeSchema.optional(),
  /** The last deploy, if its configuration hands guests or other objects to the cluster. */
  deploy: deploySchema.optional(),
  /** Labels set through the API. They override those in the configuration file. Absent when there are none. */
  ownLabels: labelsSchema.optional(),
  /** Absent when there are none. */
  annotations: annotationsSchema.optional(),
});
export type Host = z.infer<typeof hostSchema>;

/** Whether KVM works on a host. Without it, VMs do not start, unless they emulate the processor. */
export function hasKvm({ facts }: Pick<Host, 'facts'>): boolean {
  return facts?.features.includes('kvm') === true;
}

/** Whether a host that has brought its VMs may still run them in its own cluster. Only its removal says that it does not. */
export function mayRunAlone({ mergeTicket, membership }: Host): boolean {
  return mergeTicket !== undefined && membership !== 'leaving';
}

/** All labels of a host. Labels set through the API override those in its configuration file. */
export function hostLabels(host: Host): Labels {
  return host.ownLabels === undefined ? host.settings.labels : { ...host.settings.labels, ...host.ownLabels };
}

/** The label that names a host's failure domain. */
export const ZONE_LABEL = 'zone';

/** The failure domain of a host; empty when it names none. */
export function hostZone(host: Host): string {
  return hostLabels(host)[ZONE_LABEL] ?? '';
}

/** Whether the leader has ever considered the host lost. */
export function wasLost(host: Host): boolean {
  return host.reachableSinceMs !== host.createdAtMs;
}

/** An amount of CPUs and memory. */
export interface Resources {
  readonly vcpu: number;
  readonly memoryMib: number;
}

/** Returns the amount of a resource that VMs may use: the total minus the reserve, times the overcommit factor. */
function usableAmount(total: number, reserve: number, overcommit: number | undefined): number {
  return Math.floor(Math.max(0, total - reserve) * (overcommit ?? 1));
}

/** Resources of a host that VMs may use, overcommit included. Zero before its first report. */
export function hostCapacity(host: Host): { vcpu: number; memoryMib: number } {
  const { facts, settings } = host;
  if (facts === undefined) return { vcpu: 0, memoryMib: 0 };
  const { capacity, reserve, overcommit } = settings;
  return {
    vcpu: usableAmount(capacity.vcpu ?? facts.vcpu, reserve.vcpu, vcpuFactor(host)),
    memoryMib: usableAmount(capacity.memoryMib ?? facts.memoryMib, reserve.memoryMib, overcommit?.memory),
  };
}
