/** Schemas of the log's commands about VMs: the requests of users, the reports of hosts, and the leader's failover. */

import { z } from 'zod';
import { nameSchema } from '../../model/names.ts';
import { since } from '../../model/since.ts';
import { quiesceSchema } from '../../model/snapshot/snapshot.ts';
import { sharedClaimsSchema } from '../../model/vm/claim.ts';
import { INTERFACES_MAX, interfaceSchema, powerSchema, vmSpecSchema, vmStatusSchema } from '../../model/vm/vm.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { snapshotIdSchema } from '../../model/volume/volume.ts';
import { epoch, hostId, uid } from '../command-fields.ts';

/** Maximum number of ports in one report. */
const PORTS_IN_USE_MAX = 256;

/** Kills the guest without a shutdown. */
const force = z.literal(true).optional();

/** A host's verdict on a new build, called the "gate": whether its guest became ready, or has failed to. */
const gateSchema = z.strictObject({
  /** Generation of the revision. The verdict is void if the VM has another revision by now. */
  generation: z.int().min(1),
  outcome: z.enum(['ready', 'failed']),
  message: z.string().max(1024),
});

/** One VM in a host's report. Ignored when the VM has another uid or epoch by now. */
const vmReportSchema = z.strictObject({
  name: vmNameSchema,
  uid,
  epoch,
  status: vmStatusSchema,
  gate: gateSchema.optional(),
});
/** One VM in a host's report. */
export type VmReport = z.infer<typeof vmReportSchema>;

/** One schema for each command type. */
export const VM_COMMANDS = [
  /** Changes nothing if the VM exists with the same spec. A different spec is a conflict that names the fields. */
  z.strictObject({ type: z.literal('vmCreate'), name: vmNameSchema, uid, spec: vmSpecSchema, power: powerSchema }),
  /** Starts or stops a VM. With `ifModifiedIndex`, it is refused if the VM has changed since that index. */
  z.strictObject({
    type: z.literal('vmSetPower'),
    name: vmNameSchema,
    power: powerSchema,
    /** Ignored for a start. */
    force,
    /** With a start: the claims that it may hold together with other guests from now on. */
    shares: since(9, 'refuse', sharedClaimsSchema.optional()),
    ifModifiedIndex: z.int().optional(),
  }),
  /** Changes the spec of an existing VM. The same spec changes nothing, unless `rebuild` is set. */
  z.strictObject({
    type: z.literal('vmUpdate'),
    name: vmNameSchema,
    spec: vmSpecSchema,
    /** Build again even if the spec is unchanged, since the flake's inputs may have moved. */
    rebuild: z.boolean(),
    /**
     * `nextStart`: the changes that need a restart wait. `now`: nothing waits for a start. Absent: pending changes keep
     * waiting, unless this update restarts the guest.
     */
    when: z.enum(['nextStart', 'now']).optional(),
    /** Starts or stops the VM in the same step. */
    power: powerSchema.optional(),
    ifModifiedIndex: z.int().optional(),
    /** Like `ifModifiedIndex`, but ignores reports of hosts. */
    ifGeneration: z.int().optional(),
  }),
  /** Returns to the build of a given generation, or to the last one that was ready. */
  z.strictObject({
    type: z.literal('vmRollback'),
    name: vmNameSchema,
    to: z.int().min(1).optional(),
    ifModifiedIndex: z.int().optional(),
  }),
  z.strictObject({ type: z.literal('vmRestart'), name: vmNameSchema, force, ifModifiedIndex: z.int().optional() }),
  z.strictObject({
    type: z.literal('vmDelete'),
    name: vmNameSchema,
    /** Whether its volumes stay, as volumes without a VM. */
    keepVolumes: z.boolean().optional(),
    ifModifiedIndex: z.int().optional(),
  }),
  /** Protects a VM and its data against deletion, or lifts that. */
  z.strictObject({
    type: z.literal('vmProtect'),
    name: vmNameSchema,
    isOn: z.boolean(),
    ifModifiedIndex: z.int().optional(),
  }),
  /**
   * Creates the VM `to`, with this `uid`, from the VM `name`. The data comes from `snapshot`, or from a new snapshot,
   * for which `quiesce` freezes the guest's file systems. The result has `notes`, one per line.
   */
  z.strictObject({
    type: z.literal('vmClone'),
    name: vmNameSchema,
    to: vmNameSchema,
    uid,
    power: powerSchema,
    snapshot: snapshotIdSchema.optional(),
    host: nameSchema.optional(),
    quiesce: quiesceSchema,
    /** Replace the interfaces of the source. */
    interfaces: z.array(interfaceSchema).max(INTERFACES_MAX).optional(),
  }),
  /**
   * Renames a VM. With `force`, it does so even if a collection or a policy names the VM. The result has `notes`, one
   * per line.
   */
  z.strictObject({
    type: z.literal('vmRename'),
    name: vmNameSchema,
    to: vmNameSchema,
    force: z.literal(true).optional(),
    ifModifiedIndex: z.int().optional(),
  }),
  /** Adopts a microVM that exists on this host. The checks for new VMs and for assignments both apply. */
  z.strictObject({
    type: z.literal('vmAdopt'),
    name: vmNameSchema,
    uid,
    spec: vmSpecSchema,
    power: powerSchema,
    hostId,
  }),
  /** Hands a VM back to its host. n3x forgets it, and its process keeps running. */
  z.strictObject({ type: z.literal('vmRelease'), name: vmNameSchema, ifModifiedIndex: z.int().optional() }),
  /**
   * The leader of `term` has seen the lease of the VM's host expire, so the VM no longer runs there. Ignored if it is
   * committed in another term, because that term's leader may have renewed the lease.
   */
  z.strictObject({
    type: z.literal('vmFailover'),
    name: vmNameSchema,
    uid,
    hostId,
    epoch,
    term: z.int().min(1),
    /** The grace period (`--host-loss-grace`) that the leader has waited for. If absent, it is not checked. */
    graceSeconds: z.int().min(0).optional(),
  }),
  /** A host reports the state of its VMs. */
  z.strictObject({ type: z.literal('vmReport'), hostId, reports: z.array(vmReportSchema).min(1).max(256) }),
  /** The host has removed a VM that was deleted or is moving away. */
  z.strictObject({
    type: z.literal('vmRemoved'),
    hostId,
    name: vmNameSchema,
    uid,
    epoch,
    /** The move that it was removed for. An earlier move may have been cancelled, and the VM started again since. */
    moveIndex: z.int().optional(),
  }),
  /**
   * The host confirms one step of turning failover on or off: the VM's `fenceChange` with this index. See
   * `machine/pending/fence.ts`.
   */
  z.strictObject({ type: z.literal('vmFenceConfirmed'), hostId, name: vmNameSchema, uid, index: z.int().min(1) }),
  /** Other programs on the host use these ports. If the cluster chose them for the VM, it chooses others. */
  z.strictObject({
    type: z.literal('vmPortsInUse'),
    hostId,
    name: vmNameSchema,
    uid,
    epoch,
    ports: z.array(z.int().min(1).max(65_535)).min(1).max(PORTS_IN_USE_MAX),
  }),
] as const;

type AnyVmCommand = z.infer<(typeof VM_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type VmCommand<T extends AnyVmCommand['type'] = AnyVmCommand['type']> = Extract<AnyVmCommand, { type: T }>;
