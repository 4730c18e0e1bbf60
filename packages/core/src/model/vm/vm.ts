/**
 * The record of a virtual machine: what the user requested (`spec`), what the cluster decided and what its host
 * observed (`status`).
 */

import { z } from 'zod';
import { backupIdSchema, vmBackupsSchema } from '../backup/vm-backups.ts';
import { collectionMarkSchema } from '../collection/collection.ts';
import { arrivalSchema, bootStateSchema } from '../move/live.ts';
import { moveFailureSchema, movingSchema } from '../move/move.ts';
import { annotationsSchema, labelsSchema, nameSchema } from '../names.ts';
import { setupSchema } from '../needs/setup.ts';
import {
  allocatedAddressSchema,
  FORMER_ADDRESSES_MAX,
  formerAddressSchema,
  seenAddressSchema,
} from '../network/vm-address.ts';
import { decisionSchema } from '../placement/decision.ts';
import { placementSchema } from '../placement/placement.ts';
import { carriedSchema } from '../secret/carried.ts';
import { vmSecretsSchema } from '../secret/secret.ts';
import { since } from '../since.ts';
import { standbyHostsSchema } from '../standby/standby.ts';
import { AFTER_MAX } from '../start-order/start-order.ts';
import { REMOVED_KEYS_MAX } from '../user/ssh-key.ts';
import { dataPlaceSchema, PLACES_MAX, placePathSchema } from '../volume/data-place.ts';
import { foundVolumesSchema } from '../volume/found-volumes.ts';
import { maxLossSecondsSchema, replicationSchema } from '../volume/protection.ts';
import { snapshotIdSchema, vmVolumeSchema, volumeTransferSchema, volumeUidSchema } from '../volume/volume.ts';
import { bootIdentitySchema } from './boot.ts';
import { agentIdSchema, knownBuildSchema, lookupSchema, PINS_MAX, pinSchema, stateVersionSchema } from './built.ts';
import { claimSchema, copyOfSchema, sharedClaimsSchema } from './claim.ts';
import { DEFAULT_READINESS, haltSchema, healthSchema, type Probe, probeSchema, restartSchema } from './health.ts';
import { killedSchema } from './killed.ts';
import { evaluatedSchema, failedUnitsSchema, pastRevisionFields, REVISIONS_MAX, revisionSchema } from './revision.ts';
import { hardwareRevisionSchema, vmIoSchema } from './vm-io.ts';
import { vmNameSchema } from './vm-name.ts';
import {
  flakeSourceSchema,
  inlineSourceSchema,
  interfaceSchema,
  portSchema,
  VOLUMES_MAX,
  type Volume,
} from './vm-source.ts';

export * from './vm-source.ts';

/**
 * What happens to a VM when its host is lost. `restart`: it is started on another host, and therefore only ever runs
 * under its host's lease. `stay`: it waits for its host, and keeps running whether that is reachable or not.
 */
export const failoverSchema = z.enum(['restart', 'stay']);
/** What happens to a VM when its host is lost. */
export type Failover = z.infer<typeof failoverSchema>;

/** The names of the VMs and sets that a VM starts after. They are in its own project. */
const afterSchema = z
  .array(
    z
      .string()
      .regex(/^[^.]*$/, 'a VM can only start after VMs of its project: leave the project out')
      .pipe(nameSchema),
  )
  .min(1)
  .max(AFTER_MAX)
  .refine((names) => new Set(names).size === names.length, 'a VM is named twice');

/** What the user requested. Specs are compared after defaults are filled in. */
export const vmSpecSchema = z
  .strictObject({
    source: z.discriminatedUnion('kind', [flakeSourceSchema, inlineSourceSchema]),
    /** Number of virtual CPUs. For a user's own flake this much is reserved until its evaluation says what it needs. */
    vcpu: z.int().min(1).max(1024).default(1),
    /** Memory in MiB, with the same rule as `vcpu`. */
    memoryMib: z
      .int()
      .min(16)
      .max(64 * 1_048_576)
      .default(512),
    /** The CPU of a guest on QEMU: `MODEL[,+FLAG,-FLAG]`. Absent: the best model with which the VM can migrate live. */
    cpu: z
      .string()
      .max(512)
      .regex(/^[!-~]+$/, 'write it like x86-64-v3,+pcid,-aes')
      .optional(),
    labels: labelsSchema.default({}),
    /** Secrets of its project that the guest gets as files. */
    secrets: vmSecretsSchema.optional(),
    placement: placementSchema.default({ requireLabels: {} }),
    /** When resources are short, VMs with a higher priority go first and may preempt others. 0 when absent. */
    priority: z.int().min(-1000).max(1000).optional(),
    /** It keeps its vCPUs and memory while it is stopped, whatever the cluster's setting is. */
    reserve: z.literal(true).optional(),
    /**
     * Whether its data may be lost whenever it gets another host, as in a preemption or a failover. Default: true for
     * an inline source without volumes.
     */
    disposable: z.boolean().optional(),
    /**
     * Lets the guest use the network as its host: low source ports, n3x's ports, and the storage and cluster networks.
     * With user networking also the host's loopback, and all networks of VMs.
     */
    hostAccess: since(9, 'refuse', z.literal(true).optional()),
    /** Has n3x take the guest's credential files and shares of secrets to its other hosts; see `carried.ts`. */
    carrySecrets: since(9, 'refuse', z.literal(true).optional()),
    /** Paths that have the same data on all hosts. Images and shares below them do not keep the VM on its host. */
    sharedStorage: z.array(placePathSchema).min(1).max(PLACES_MAX).optional(),
    /**
     * Data outside its volumes that its backups lack on purpose: paths of images and shares, on the host or in the
     * guest, and names of shared folders and devices.
     */
    backupExclude: since(
      9,
      'refuse',
      z
        .array(placePathSchema)
        .min(1)
        .max(2 * PLACES_MAX)
        .optional(),
    ),
    /**
     * What happens when its host is lost. Default: see {@link vmFailover}. With `off` and `stay` it waits for the host, and
     * `stay` also keeps it there in a drain.
     */
    failover: z.enum([...failoverSchema.options, 'off']).optional(),
    /**
     * Seconds that it waits for a lost host after the lease has ended, before it is restarted elsewhere. 0 when absent.
     */
    hostLossGraceSeconds: z.int().min(0).max(86_400).optional(),
    /** With `failover: restart`: it fails over automatically if its newest replica is at most this many seconds old. */
    maxLossSeconds: maxLossSecondsSchema.optional(),
    /** How n3x detects that the guest has booted. */
    readiness: probeSchema.default(DEFAULT_READINESS),
    /**
     * Startup grace period: seconds until a booting guest must be ready and healthy. After that it counts as unhealthy.
     */
    readyTimeoutSeconds: z.int().min(1).max(3600).default(120),
    /** Health checks; the defaults of the schema when absent. */
    health: healthSchema.optional(),
    /** What happens when its process ends; the defaults of the schema when absent. */
    restart: restartSchema.optional(),
    /** Seconds that a guest may take to shut down. Then it is killed, unless it has data and this is the default. */
    stopTimeoutSeconds: z.int().min(1).max(3600).default(60),
    /** A running NixOS guest switches to a new build in place, and reboots only if it must. */
    switch: z.literal(true).optional(),
    /** It starts when these VMs or sets are ready, and stops before them. */
    after: afterSchema.optional(),
    /** Seconds after which it starts without them. 300 when absent. */
    afterTimeoutSeconds: z.int().min(1).max(86_400).optional(),
  })
  .superRefine((spec, context) => {
    const { source } = spec;
    if (source.kind !== 'inline') return;
    if (spec.switch === true && source.boot !== undefined) {
      const message = 'only a NixOS guest switches in place: leave out --switch for an image-based VM';
      context.addIssue({ code: 'custom', path: ['switch'], message });
    }
    const probesWithPaths: readonly (readonly [Probe | undefined, readonly string[]])[] = [
      [spec.readiness, ['readiness']],
      [spec.health?.probe, ['health', 'probe']],
    ];
    for (const [probe, path] of probesWithPaths) {
      if (probe?.type !== 'tcp' && probe?.type !== 'http') continue;
      const { port } = probe;
      if (source.forwards.some((entry) => entry.protocol === 'tcp' && entry.guestPort === port)) continue;
      // A host can reach its guest's address, except through a macvtap.
      if (source.interfaces.some((entry) => 'network' in entry && entry.type !== 'macvtap')) continue;
      const message = `guest port ${port} is not forwarded, and the VM has no address on a tap or bridge that its host can reach`;
      context.addIssue({ code: 'custom', path: [...path, 'port'], message });
    }
  });

/** What the user requested. */
export type VmSpec = z.infer<typeof vmSpecSchema>;
/** A spec as users may write it, without defaults. */
export type VmSpecInput = z.input<typeof vmSpecSchema>;

/** Whether the VM should run. */
export const powerSchema = z.enum(['running', 'stopped']);
/** Whether the VM should run. */
export type Power = z.infer<typeof powerSchema>;

/**
 * Identifiers that must not collide between VMs. `apply` allocates them once per VM, unique in the whole cluster and so
 * on every host. They stay the same while the VM has their interface or port.
 */
export const allocationSchema = z.strictObject({
  /** vsock context id, 3 and up. */
  cid: z.int().min(3),
  /** One per interface: the MAC from the spec, or else a locally administered one. */
  macs: z.array(z.string()),
  /** Interface names on the host, at most 15 characters, one per interface. */
  interfaceNames: z.array(z.string()),
  /** Host ports, one per forward. */
  hostPorts: z.array(portSchema),
  /** One per interface that is on a network; absent when there are none. */
  addresses: z.array(allocatedAddressSchema).optional(),
  /** The guest's machine id. Absent for VMs of the first release, which derive it from their host name. */
  machineId: z.string().max(36).optional(),
});
/** Identifiers that must not collide between VMs. */
export type Allocation = z.infer<typeof allocationSchema>;

/** The host of a VM. `epoch` is the Raft index of the decision. */
export const assignmentSchema = z.strictObject({ hostId: z.int().min(1), epoch: z.int().min(1) });

/** The states of a VM that users see. */
export const vmPhaseSchema = z.enum([
  /** It has no host yet; the reason says why. */
  'pending',
  /** Its host is building or fetching the runner. */
  'building',
  /** Its process runs, but the guest has not been ready yet. */
  'starting',
  /** The guest is ready and, as far as n3x knows, healthy. */
  'running',
  /** It was ready or its grace period has passed, and its probe fails. The message has the probe's output. */
  'unhealthy',
  'stopping',
  /** It should not run, or it exited and its restart policy does not restart it. */
  'stopped',
  /** It cannot be built or started, or it exited. n3x retries with back-off until it gives up; the reason says why. */
  'failed',
  /** Its host is unreachable. */
  'lost',
]);
/** The states of a VM that users see. */
export type VmPhase = z.infer<typeof vmPhaseSchema>;

/** The state that the VM's host last reported, or that the cluster concluded. */
export const vmStatusSchema = z.strictObject({
  phase: vmPhaseSchema,
  /** A short stable word for programs, like `NoHostFits`. Empty when there is nothing to explain. */
  reason: z.string().max(64),
  /** One line for people. */
  message: z.string().max(1024),
  /** Start of this phase by the reporter's wall clock, ms since 1970. For display only. */
  sinceMs: z.number(),
  /** Generation of the VM that this status describes. */
  observedGeneration: z.int(),
  /** Value of the VM's `restarts` (the count of requested restarts) that the running process has caught up with. */
  observedRestarts: z.int(),
  pid: z.int().optional(),
  /** Store path of the runner that is installed for the next boot. */
  currentRunner: z.string().max(512).optional(),
  /** Store path of the runner that the process was started from. */
  bootedRunner: z.string().max(512).optional(),
  /** Store path of the runner whose system the guest has switched to since its boot. */
  switchedRunner: z.string().max(512).optional(),
  /**
   * Set from the start of a switch (an update in place, without a reboot) until the guest has confirmed that it keeps
   * the new system.
   */
  switching: z.literal(true).optional(),
  /** Why the build of this generation needs or needed a reboot, although the spec asks for a switch. */
  rebootCause: z.strictObject({ generation: z.int().min(1), message: z.string().max(512) }).optional(),
  /** Id of the confined host that reported these runners, if any. */
  agentId: agentIdSchema,
  /** The current or the booted runner, if n3x did not build it. */
  foreignRunner: z.string().max(512).optional(),
  /** Resources that the built configuration needs, read from its evaluation. */
  evaluated: evaluatedSchema.optional(),
  /** Inputs of its last build. */
  built: knownBuildSchema.optional(),
  /** Number of recent automatic restarts after its process exited. */
  startedAgain: z.int().min(1).optional(),
  /** Set when n3x has given up starting it although it should run. */
  halt: haltSchema.optional(),
  /** Describes its last stop on this host, if that stop had to kill it. */
  killed: killedSchema.optional(),
  /** The I/O backends of its disks and network cards. */
  io: vmIoSchema.optional(),
  /** QEMU's run state while the guest is paused, such as `io-error`. */
  runState: z.string().max(64).optional(),
  /** The virtual hardware that its guest has booted with. Set while it has a process that can migrate live. */
  bootState: bootStateSchema.optional(),
  /** Set while its process runs without KVM. */
  emulated: z.literal(true).optional(),
  /** Set while the guest agent cannot correct the clock after a pause. */
  clockNotSet: z.literal(true).optional(),
  /** The failed units that its guest has last reported. A guest from a user's flake needs `guest-switch` for that. */
  failedUnits: failedUnitsSchema.optional(),
  /** Set while it waits for the VMs in `after`: the Raft index at which it began. */
  waitIndex: z.int().min(1).optional(),
  /**
   * The highest `waitIndex` of a waiting VM for which this VM's host has confirmed that this VM is ready. It proves
   * that the readiness is not older than the wait.
   */
  readyIndex: z.int().min(1).optional(),
  /** The VMs in `after` that were not ready when its process started. */
  skipped: z
    .array(z.strictObject({ name: z.string().max(128), why: z.enum(['late', 'failing', 'stopped', 'missing']) }))
    .max(AFTER_MAX)
    .optional(),
});
/** The state that the VM's host last reported. */
export type VmStatus = z.infer<typeof vmStatusSchema>;

/** A build that the VM ran, or should have run, earlier. */
export const pastRevisionSchema = z.strictObject({
  ...pastRevisionFields,
  spec: vmSpecSchema,
  /** The MACs and addresses that it had, once an update has changed them. */
  allocation: allocationSchema.pick({ macs: true, addresses: true }).optional(),
});
/** A build that the VM ran, or should have run, earlier. */
export type PastRevision = z.infer<typeof pastRevisionSchema>;

/** The lists are those of a spec and of an allocation, also for a flake's taps. */
const linksFields = {
  interfaces: z.array(interfaceSchema),
  interfaceNames: z.array(z.string()),
  macs: z.array(z.string()),
  addresses: z.array(allocatedAddressSchema),
  ports: z.array(z.strictObject({ protocol: z.enum(['tcp', 'udp']), hostPort: portSchema, guestPort: portSchema })),
};

/** What a guest is connected with. */
export const runningLinksSchema = z.strictObject({
  /** The assignment of the guest, and the Raft index at which the VM began to differ from it. */
  epoch: z.int().min(1),
  index: z.int().min(1),
  ...linksFields,
  seenAddresses: z.array(seenAddressSchema),
  /** The links of the builds that updates have replaced meanwhile, oldest first. The host may have started one already. */
  replaced: z.array(z.strictObject({ generation: z.int().min(1), index: z.int().min(1), ...linksFields })).optional(),
});
/** What a guest is connected with. */
export type RunningLinks = z.infer<typeof runningLinksSchema>;

/** The place of a VM in its set. */
export const setMembershipSchema = z.strictObject({
  /** Name and uid of the set. */
  set: vmNameSchema,
  uid: z.string(),
  /** Its number in the set, from 0. */
  ordinal: z.int().min(0),
  /** Number of the template revision that its spec was made from. */
  template: z.int().min(1),
  /** How many of the set's rolling restarts it has had; 0 when absent. */
  restarts: z.int().min(1).optional(),
});

/** A virtual machine. */
export const vmSchema = z.strictObject({
  kind: z.literal('vm'),
  name: vmNameSchema,
  /** Never reused, so it distinguishes this VM from an earlier one with the same name. */
  uid: z.string(),
  /** Counts changes of spec and power. */
  generation: z.int(),
  /** Raft index of the last change to this record. */
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  spec: vmSpecSchema,
  power: powerSchema,
  /** Generation at which a user last started, stopped or restarted it; the first one when absent. */
  poweredGeneration: z.int().optional(),
  /** Counts requested restarts. */
  restarts: z.int(),
  /** `generation` and `restarts` after the last forced stop or reset. An older process is killed without a shutdown. */
  forced: z.strictObject({ generation: z.int(), restarts: z.int() }).optional(),
  /** Set by a delete request. The record is removed once the host has removed the VM. */
  deleting: z.boolean(),
  /** With `deleting`: the host keeps the VM as it is, and only removes what marks it as managed by n3x. */
  releasing: z.literal(true).optional(),
  /** Set while nobody can delete it or its data. */
  protected: z.literal(true).optional(),
  /** For an adopted VM: the epoch at which its host takes over the existing microVM. The host builds nothing for it. */
  adoptedAt: z.int().optional(),
  allocation: allocationSchema,
  assignment: assignmentSchema.nullable(),
  /**
   * The exceptions to its ordinary reservation of vCPUs and memory. `released`: it reserves none, and its host does not
   * start it. `kept`: it is stopped for some work, and keeps them for its next start.
   */
  room: z.enum(['released', 'kept']).optional(),
  /**
   * Its last assignment, from a failover until it gets a new host. Its process may be frozen on the old host; see
   * `frozen.ts`.
   */
  takenFrom: assignmentSchema
    .extend({
      /** A fingerprint of the VM at that time. If it changes, the frozen process is not thawed. */
      wish: z.string(),
      /** The load of that host at the failover, including this VM. Absent if an early release recorded the failover. */
      load: z.strictObject({ vcpu: z.number(), memoryMib: z.number() }).optional(),
    })
    .optional(),
  /** Wall clock of the failover in `takenFrom`, until it gets a host. Its guest has written nothing since. */
  leaseEndedAtMs: z.number().optional(),
  /** The name of the host that it has lost, while the event `FailedOver` is still to come. */
  failsOverFrom: z.string().optional(),
  /** Its previous, longer host-loss grace, which may still apply to the running process; see `machine/vm/grace.ts`. */
  formerGraceSeconds: z.int().min(1).optional(),
  /**
   * Its volumes: those of the spec in their order, then those that its own Nix code declares. Absent when n3x manages
   * none for it.
   */
  volumes: z.array(vmVolumeSchema).max(VOLUMES_MAX).optional(),
  /** Where its own Nix code keeps data; see `vm-data.ts`. Absent if it never had such code. */
  dataPlaces: z.array(dataPlaceSchema).optional(),
  /** Paths whose volumes were detached since its guest last ran. It must not start with an empty image or share there. */
  detachedPaths: z.array(placePathSchema).optional(),
  /** Set while its host converts its `dataPlaces` into volumes, or back. */
  volumeTransfer: volumeTransferSchema.optional(),
  /** The places that its host has refused to make volumes of, and when. n3x does not try them again by itself for a while. */
  refusedPlaces: z.array(z.strictObject({ path: placePathSchema, atMs: z.number(), message: z.string() })).optional(),
  /** Why the last transfer has failed, and the Raft index of its request. */
  transferFailure: z.strictObject({ index: z.int().min(1), message: z.string().max(512) }).optional(),
  /**
   * The volumes that its guest really uses, if a recovery of the cluster has left others in `volumes`. Set until a user
   * decides which it keeps.
   */
  foundVolumes: foundVolumesSchema.optional(),
  /**
   * A build up to this generation may come from a spec that a recovery has lost. Such a build keeps running, but is not
   * started again.
   */
  lostGeneration: z.int().min(1).optional(),
  /** The hosts that get its replicas, and why there are too few. Absent when it is not replicated. */
  replication: replicationSchema.optional(),
  /** The hosts that hold its runner for a failover; absent when there are none. */
  standbyHosts: standbyHostsSchema.optional(),
  /** With `carrySecrets`: which of its host's files the cluster has a sealed copy of. */
  carried: carriedSchema.optional(),
  /** The state of its backups. Absent until a backup was tried. */
  backups: vmBackupsSchema.optional(),
  /** The backup that it was created from, or last restored from. */
  restoredFrom: backupIdSchema.optional(),
  /** Where that backup is, and the time of its data. Absent once it or its target was deleted, and before command format 9. */
  restoredBackup: z.strictObject({ target: nameSchema, atMs: z.number() }).optional(),
  /** Set once `backups` has lost its last good backup. A repository may still have that one, or older ones. */
  hadBackups: z.literal(true).optional(),
  /** For a clone: the name that its source VM had. The clone's first build keeps the `pins` of that VM. */
  clonedFrom: z
    .strictObject({
      name: vmNameSchema,
      pins: z.array(pinSchema).max(PINS_MAX).optional(),
      /** Absent before command format 9: such a clone keeps the ssh host keys that its users know by now. */
      needsOwnKeys: z.literal(true).optional(),
    })
    .optional(),
  /** The VM that it was restored, imported or cloned from. Absent before command format 9. */
  copyOf: copyOfSchema.optional(),
  /** Set for the test of a backup. Its build has no links that lead anywhere, and writes only to its own directory. */
  isolated: z.literal(true).optional(),
  /** The MACs, addresses and places that its guest may use; see `machine/claim/settle.ts`. Absent when it holds none. */
  claims: z.array(claimSchema).optional(),
  /** Set while it should run, and another guest has a claim that it needs. */
  awaitsClaims: z.literal(true).optional(),
  /** The claims that it may hold together with other guests, because a user has said so. */
  sharedClaims: sharedClaimsSchema.optional(),
  /** Why a collision has stopped it. Set until a user starts or stops it. */
  collision: z.strictObject({ message: z.string().max(512) }).optional(),
  /** Its previous name, and the generation of the rename. Older builds have the old name. */
  renamed: z.strictObject({ from: vmNameSchema, generation: z.int().min(1) }).optional(),
  /** The host that may hold unmanaged data of this VM, outside its volumes. */
  home: z.strictObject({ hostId: z.int().min(1), host: nameSchema }).optional(),
  /** Why and how it leaves its host. Set while a move is being prepared or the VM is leaving. */
  moving: movingSchema.optional(),
  /** Id of the host on which it ran until a move stopped it, until it starts again; see `machine/move/starts.ts`. */
  stoppedOn: z.int().min(1).optional(),
  /** The host that a move has taken it from, until it is ready on the next one; see `machine/move/way-back.ts`. */
  wayBack: z.strictObject({ hostId: z.int().min(1), generation: z.int() }).optional(),
  /** The hosts on which it did not come up after a move, at this generation. Only a user moves it there again. */
  failedOn: z.strictObject({ hostIds: z.array(z.int().min(1)), generation: z.int() }).optional(),
  /** What the configuration of a host gives its guest. Absent if the guest needs nothing of that kind. */
  setup: setupSchema.optional(),
  /** Why the last move failed; absent when it succeeded. */
  moveFailure: moveFailureSchema.optional(),
  /** How its last live migration ended. */
  arrival: arrivalSchema.optional(),
  /**
   * Set while it is stopped because it needs more than its project's quotas allow. Says which quota, and by how much.
   */
  overQuota: z.string().max(256).optional(),
  /** Why it got its last host, or why it is pending; absent when decided before decisions were recorded. */
  decision: decisionSchema.optional(),
  status: vmStatusSchema,
  /**
   * An update that waits for the next start. Only the paths in `fields`, such as `source.forwards`, are taken from its
   * `spec`; see `pending.ts`.
   */
  pending: z.strictObject({ spec: vmSpecSchema, fields: z.array(z.string().max(64)).min(1) }).optional(),
  /**
   * Set while its host adds its guest to the fencing watchdog, or removes it; see `machine/pending/fence.ts`. `index`
   * identifies the current step. `isWatched` is set in the step that adds the guest.
   */
  fenceChange: z.strictObject({ index: z.int().min(1), isWatched: z.literal(true).optional() }).optional(),
  /**
   * The restore of a snapshot for which it shuts down, under this epoch. It starts again afterwards. `volume`: only
   * this volume is restored. `withBuild`: it also returns to the build that it had at the snapshot.
   */
  stoppedForRestore: z
    .strictObject({
      epoch: z.int().min(1),
      snapshot: snapshotIdSchema,
      volume: volumeUidSchema.optional(),
      withBuild: z.literal(true).optional(),
    })
    .optional(),
  /** The build that it should run; absent while that is the first one. */
  revision: revisionSchema.optional(),
  /**
   * The host's request that the leader look up the sources of a new build. Set while a confined host makes that build.
   */
  lookup: lookupSchema.optional(),
  /** Past builds, oldest first; absent when there are none. */
  revisions: z.array(pastRevisionSchema).max(REVISIONS_MAX).optional(),
  /** NixOS's `system.stateVersion` of a generated NixOS VM. Its first build or its backup sets it. */
  stateVersion: stateVersionSchema.optional(),
  /** The hardware revision that it was created with; the first when absent. Its spec may name another. */
  hardware: hardwareRevisionSchema.optional(),
  /** The values by which its guest recognises its machine as the same one. Only for an image-based VM. */
  identity: bootIdentitySchema.optional(),
  /**
   * Only for an image-based VM: its generation and `restarts` when its ssh keys last changed, and its former keys,
   * oldest first.
   */
  keyChange: z
    .strictObject({ generation: z.int().min(1), restarts: z.int(), removed: z.array(z.string()).max(REMOVED_KEYS_MAX) })
    .optional(),
  /** Generation at which the cluster last changed its host ports, addresses or MACs. Older builds have the old ones. */
  portsGeneration: z.int().min(1).optional(),
  /**
   * Generation of its last rollback to a build with other volumes or other access, or of `foundVolumes`. Older runners
   * may have the wrong disks, keys or ports.
   */
  volumesGeneration: z.int().min(1).optional(),
  /** Addresses that it has given up. No other VM gets them while its guest may still use them. */
  formerAddresses: z.array(formerAddressSchema).max(FORMER_ADDRESSES_MAX).optional(),
  /** Set while its guest still has other interfaces or addresses than an update has given it; see `running-links.ts`. */
  runningLinks: runningLinksSchema.optional(),
  /** Its last known addresses on networks with a bridge. */
  seenAddresses: z.array(seenAddressSchema).optional(),
  /** The link profile with which its traffic is shaped, in both directions. Absent: the profile of each network. */
  shape: nameSchema.optional(),
  /** The set that it belongs to. */
  memberOf: setMembershipSchema.optional(),
  /** Absent when there are none. */
  annotations: annotationsSchema.optional(),
  /** The collection that it belongs to. Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
/** A virtual machine. */
export type Vm = z.infer<typeof vmSchema>;

/**
 * Resources that the VM uses on its host: those from its evaluation, or the requested ones before that. During an
 * update, the maximum of what the old and the new build may need.
 */
export function vmResources(vm: Vm): { vcpu: number; memoryMib: number } {
  const { revision, spec, status } = vm;
  // During a cold update (not built yet, and no process), the evaluation in the status is of an earlier build and does
  // not count.
  const { evaluated } = revision?.state === 'pending' && revision.isCold ? revision : status;
  if (revision?.state !== 'pending') return evaluated ?? { vcpu: spec.vcpu, memoryMib: spec.memoryMib };
  // `held` is what the previous build needs, whose process may still run.
  const { held } = revision;
  return {
    vcpu: Math.max(spec.vcpu, evaluated?.vcpu ?? 0, held?.vcpu ?? 0),
    memoryMib: Math.max(spec.memoryMib, evaluated?.memoryMib ?? 0, held?.memoryMib ?? 0),
  };
}

/**
 * Resources that a VM reserves on its host. A VM is "outgrown" if its build needs more than its host has. It was never
 * started with that size, so it reserves only what its spec requests.
 */
export function reservedResources(vm: Vm): { readonly vcpu: number; readonly memoryMib: number } {
  if (vm.room === 'released') return NO_RESOURCES;
  return vm.moving?.cause === 'outgrown' ? vm.spec : vmResources(vm);
}

const NO_RESOURCES = { vcpu: 0, memoryMib: 0 } as const;

/** Generation of the last change that needed a new build, be it of the spec, the host ports or the name. */
export function buildGeneration(vm: Pick<Vm, 'revision' | 'portsGeneration' | 'renamed'>): number {
  return Math.max(vm.revision?.generation ?? 1, vm.portsGeneration ?? 1, vm.renamed?.generation ?? 1);
}

/** The status without the process and the runners, for a VM that is taken off its host. */
export function withoutProcess(status: VmStatus): VmStatus {
  const { pid: _pid, currentRunner: _current, bootedRunner: _booted, ...rest } = status;
  const { switchedRunner: _switched, switching: _switching, ...others } = rest;
  return others;
}

/**
 * Whether a VM's host may still have it under an earlier name. The host reports no later generation until the old name
 * is gone.
 */
export function isRenaming({ assignment, renamed, status }: Vm): boolean {
  return assignment !== null && status.observedGeneration < (renamed?.generation ?? 0);
}

/**
 * What happens to the VM when its host is lost. Unless the user has chosen, it restarts elsewhere only if it is
 * disposable and n3x may choose its host.
 */
export function vmFailover(spec: VmSpec): Failover {
  if (spec.failover !== undefined) return spec.failover === 'off' ? 'stay' : spec.failover;
  const { host, strategy } = spec.placement;
  return isDisposableSpec(spec) && host === undefined && strategy !== 'manual' ? 'restart' : 'stay';
}

/** The value of `--failover` that describes the VM, with the default filled in. Passing it again changes nothing. */
export function failoverFlagValue(spec: VmSpec): NonNullable<VmSpec['failover']> {
  return spec.failover ?? (vmFailover(spec) === 'stay' ? 'off' : 'restart');
}

/** The volumes of a VM; empty if it has none. */
export function vmVolumes(vm: Pick<Vm, 'volumes'>): NonNullable<Vm['volumes']> {
  return vm.volumes ?? NO_VOLUMES;
}

const NO_VOLUMES: NonNullable<Vm['volumes']> = [];

/** Whether it may run only while its host holds a lease. */
export function isFenced(spec: VmSpec): boolean {
  return vmFailover(spec) === 'restart';
}

/**
 * Whether the fencing watchdog of its host covers a VM. When failover is turned on, the watchdog covers the VM before
 * its spec changes.
 */
export function isWatched({ spec, fenceChange }: Vm): boolean {
  return isFenced(spec) || fenceChange?.isWatched === true;
}

/** The priority of a VM, which decides which VMs it may preempt. */
export function vmPriority(vm: Vm): number {
  return vm.spec.priority ?? 0;
}

/** Whether n3x gives the guest user networking. That of a user's own flake or module does not count. */
export function hasUserNetworking({ source }: VmSpec): boolean {
  return source.kind === 'inline' && source.interfaces.some(({ type }) => type === 'user');
}

/** Whether a spec is marked disposable, or declares no data. Its Nix modules may still declare some: see `vm-data.ts`. */
export function isDisposableSpec(spec: VmSpec): boolean {
  return spec.disposable ?? (spec.source.kind === 'inline' && spec.source.volumes.length === 0);
}

/** Generation at which the user last asked it to run. Exits of processes from before that no longer count. */
export function requestedGeneration(vm: Pick<Vm, 'poweredGeneration'>): number {
  return vm.poweredGeneration ?? 1;
}

/** Whether n3x has given up starting it although it should run. A user's next request ends this. */
export function isHalted(vm: Vm): boolean {
  const { halt } = vm.status;
  if (halt === undefined || vm.power !== 'running') return false;
  // The halt counts only if no user has restarted or started the VM since.
  return halt.restarts === vm.restarts && halt.generation >= requestedGeneration(vm);
}

/** The spec with these volumes. The spec of a user's own flake lists no volumes, and is returned unchanged. */
export function withVolumeSpecs(spec: VmSpec, volumes: readonly Volume[]): VmSpec {
  const { source } = spec;
  return source.kind === 'inline' ? { ...spec, source: { ...source, volumes: [...volumes] } } : spec;
}

/** The spec with each of its volumes changed. */
export function mapVolumes(spec: VmSpec, map: (volume: Volume) => Volume): VmSpec {
  const { source } = spec;
  return source.kind === 'inline' ? { ...spec, source: { ...source, volumes: source.volumes.map(map) } } : spec;
}
