/** A VM's revision: the build that it should run, and whether its guest has become ready with that build. */

import { z } from 'zod';
import { attributeSchema } from '../names.ts';
import { since } from '../since.ts';
import { dataPlacesSchema } from '../volume/data-place.ts';
import { agentIdSchema, knownBuildSchema } from './built.ts';
import { guestMacsSchema } from './claim.ts';
import { FAILED_UNITS_MAX, UNIT_NAME } from './console-signs.ts';

/** How many past revisions are kept of one VM, and of one set. */
export const REVISIONS_MAX = 5;

/** Maximum number of taps that are recorded for a guest. */
export const TAPS_MAX = 8;
/** A tap (a network device on the host) of a guest, as its configuration has it. */
export const evaluatedTapSchema = z.strictObject({
  name: z.string().regex(/^(?!n3-)[\w.-]{1,15}$/),
  mac: z.string().regex(/^[0-9a-f][02468ace](?::[0-9a-f]{2}){5}$/),
});
/** A tap of a guest, as its configuration has it. */
export type EvaluatedTap = z.infer<typeof evaluatedTapSchema>;

/** Maximum number of static addresses that are recorded for a guest. */
export const STATIC_ADDRESSES_MAX = 4;
/** Maximum number of credentials, and of interfaces on a link of the host, that are recorded for a guest. */
export const HOST_NEEDS_MAX = 32;
/** A file of the host in `microvm.credentialFiles`. */
export const credentialSchema = z.strictObject({ name: z.string().max(64), path: z.string().max(255) });
/** An interface of a guest that needs the host's interface or bridge `link`. */
export const linkSchema = z.strictObject({
  type: z.enum(['macvtap', 'bridge']),
  link: z.string().max(15),
  mac: z.string().max(17),
});

/** Settings of a guest that a user's own flake chooses. For a generated NixOS VM, n3x chooses them. */
export const evaluatedGuestSchema = z.strictObject({
  /** Set for an entry of a host's `microvm.vms`: the attribute that names both the host and the guest. */
  attribute: attributeSchema.optional(),
  vsockCid: z.int().optional(),
  /** Static addresses, without their prefix lengths. */
  addresses: z.array(z.string().max(45)).max(STATIC_ADDRESSES_MAX).optional(),
  credentials: since(9, 'omit', z.array(credentialSchema).max(HOST_NEEDS_MAX).optional()),
  links: since(9, 'omit', z.array(linkSchema).max(HOST_NEEDS_MAX).optional()),
});
/** What a user's flake decides about its guest. */
export type EvaluatedGuest = z.infer<typeof evaluatedGuestSchema>;

/**
 * Resources, as evaluated from a configuration. They are copied from the VM's status, so this schema must accept all
 * fields of `evaluated` there.
 */
export const evaluatedSchema = z.strictObject({
  vcpu: z.int(),
  memoryMib: z.int(),
  /** Number of volumes and host directories that it keeps data in. Absent when this was not evaluated. */
  disks: z.int().min(0).optional(),
  /** The disk images and shares in which its own Nix code keeps data. Absent when this was not evaluated. */
  places: dataPlacesSchema.optional(),
  /** Its taps, in the order of its interfaces. Absent when there are none, or when this was not evaluated. */
  taps: z.array(evaluatedTapSchema).max(TAPS_MAX).optional(),
  /** The MACs in the runner of a user's own Nix code. Absent when there are none. */
  macs: since(9, 'omit', guestMacsSchema.optional()),
  /** Absent when it would be empty. */
  guest: evaluatedGuestSchema.optional(),
});
/** Resources, as evaluated from a configuration. */
export type Evaluated = z.infer<typeof evaluatedSchema>;

/**
 * `pending`: the guest has not been ready yet. `failed`: it was not ready in time, and there was no build to return to.
 */
export const revisionStateSchema = z.enum(['pending', 'ready', 'failed']);

/** The names of a guest's failed systemd units. */
export const failedUnitsSchema = z.array(z.string().regex(UNIT_NAME)).max(FAILED_UNITS_MAX);

/** The build that a VM should run. Absent while a VM has its first build. */
export const revisionSchema = z.strictObject({
  /** Generation of the VM that requested it. */
  generation: z.int().min(1),
  /** Raft index of the request. */
  index: z.int().min(1),
  /** Wall clock of the request, ms since 1970; for display. */
  atMs: z.number(),
  state: revisionStateSchema,
  /** How often a rebuild of the same source was requested; 0 when absent. */
  rebuilds: z.int().min(1).optional(),
  /** Generation of the past revision that this one restores. */
  restores: z.int().min(1).optional(),
  /**
   * Store path of its runner. It is known from the start for a restored build, and for others once the guest has been
   * ready.
   */
  runner: z.string().max(512).optional(),
  /** The confined host that has reported the runner, if no server vouches for it. */
  agentId: agentIdSchema,
  /** Resources that this runner needs. */
  evaluated: evaluatedSchema.optional(),
  /** Inputs of the restored build. */
  built: knownBuildSchema.optional(),
  /**
   * The resources of the previous build. They stay reserved, because its process may still run until the guest has been
   * ready with this revision.
   */
  held: evaluatedSchema.optional(),
  /**
   * Set while the revision is not built, and the VM has no process. The evaluation in the status then belongs to an
   * earlier build.
   */
  isCold: z.literal(true).optional(),
  /**
   * Set if the revision only adds these volumes, by uid, to a running VM. A process of `runner` keeps running without a
   * restart.
   */
  live: z.strictObject({ runner: z.string().max(512), volumes: z.array(z.string().max(32)).max(16) }).optional(),
  /**
   * The units that had failed before this update, and do not count against it. Absent if the guest did not report its
   * units.
   */
  failedUnitsBefore: failedUnitsSchema.optional(),
  /** Reason of the failure, in one line. */
  message: z.string().max(1024).optional(),
});
/** The build that a VM should run. */
export type Revision = z.infer<typeof revisionSchema>;

/** How a past revision ended. `replaced`: a newer one was requested before its guest was ready. */
export const revisionOutcomeSchema = z.enum(['ready', 'failed', 'replaced']);

/** Fields of a past revision, except the spec. {@link revisionSchema} explains those that it shares. */
export const pastRevisionFields = {
  generation: z.int().min(1),
  atMs: z.number(),
  outcome: revisionOutcomeSchema,
  rebuilds: z.int().min(1).optional(),
  restores: z.int().min(1).optional(),
  runner: z.string().max(512).optional(),
  agentId: agentIdSchema,
  evaluated: evaluatedSchema.optional(),
  built: knownBuildSchema.optional(),
  message: z.string().max(1024).optional(),
  /** Template revision of the VM set that it was made from. */
  template: z.int().min(1).optional(),
} as const;
