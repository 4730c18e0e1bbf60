/**
 * The records of live migrations: processor compatibility, progress and hand-over.
 * docs/internals/decisions/live-migration.md has the protocol.
 */

import { z } from 'zod';
import { PACKED_MAX } from '../placement/cpu-names.ts';

/** The file in a VM's state directory with further arguments for QEMU. Only a runner that reads it can migrate live. */
export const START_ARGUMENTS = 'n3x.args';
/** The `microvm.extraArgsScript` that prints that file. */
export const START_ARGUMENTS_SCRIPT = `if [ -e ${START_ARGUMENTS} ]; then read -r words <${START_ARGUMENTS}; echo $words; fi`;
/** The processor of a host without KVM. */
export const EMULATED = 'emulated';

/** The name of a CPU model or feature. It is restricted, because it may become an argument of QEMU on another host. */
const cpuNameSchema = z.string().regex(/^[A-Za-z0-9][\w.-]{0,47}$/);
/** A set of such names, packed into one string; see `cpu-names.ts`. */
const packedSchema = z
  .string()
  .max(PACKED_MAX)
  .regex(/^[0-9a-f]{1,128}(?: [A-Za-z0-9][\w.-]{0,47})*$/);
const cpuNameSetSchema = packedSchema.optional();

/** The processor of a host. */
export const processorSchema = z.strictObject({
  /** Vendor, family, model and stepping, as in `GenuineIntel-6-190-0`, or {@link EMULATED}. */
  id: cpuNameSchema,
  /** The CPU models that it can share with other hosts, the best first. Empty on a host without QEMU. */
  models: z.array(cpuNameSchema).max(32),
  /** Its features that those shared models may lack, mostly the ones against speculative attacks. */
  flags: z.array(cpuNameSchema).max(32).optional(),
  /** All features that its QEMU can give a guest. Absent on a host without QEMU. */
  features: cpuNameSetSchema,
  /** All CPU models whose features this processor has in full. */
  allModels: cpuNameSetSchema,
  /** Its Hyper-V enlightenments: features that speed up Windows guests. Absent without KVM. */
  hyperV: cpuNameSetSchema,
  /** The few features that the host can detect without QEMU. */
  kernelFlags: cpuNameSetSchema,
});
/** The processor of a host. */
export type Processor = z.infer<typeof processorSchema>;

/**
 * The virtual hardware that a guest has booted with, apart from what its runner fixes. Each host that receives the
 * guest in a live migration reproduces it.
 */
export const bootStateSchema = z.strictObject({
  /** The id of its first host's processor. */
  processor: cpuNameSchema,
  /** The guest's CPU model. If absent, the guest sees that host's processor directly. */
  cpu: cpuNameSchema.optional(),
  /** The CPU features that the guest has beyond its model. */
  flags: processorSchema.shape.flags,
  /**
   * Replaces `flags` if the first host knows all features of its processor. Without a model, these are all that the
   * guest has.
   */
  features: cpuNameSetSchema,
  /** Replaces `features` if the first host has no QEMU. */
  kernelFlags: cpuNameSetSchema,
  /** The guest's Hyper-V enlightenments. Absent: its runner chooses them. */
  hyperV: cpuNameSetSchema,
  /** Features that are turned off by name. */
  without: cpuNameSetSchema,
  /** Set if it has a vsock device. */
  vsock: z.literal(true).optional(),
  /** Its memory, where that differs from the runner's. */
  memoryKib: z.int().min(1).optional(),
});
/** The virtual hardware that a guest has booted with. */
export type BootState = z.infer<typeof bootStateSchema>;

/** `live`: the guest never stops. `cold`: it shuts down, and boots again. */
export const moveModeSchema = z.enum(['live', 'cold']);

/**
 * A user's options for a move. `way` forces a live or an offline migration. Without it, the move is live where
 * possible.
 */
export const MOVE_OPTIONS = {
  way: moveModeSchema.optional(),
  /** Limits the bandwidth of a live migration. */
  mibPerSecond: z.int().min(1).max(1_048_576).optional(),
} as const;

/** The progress of a live migration. Both amounts may grow while the guest writes. */
export const liveProgressSchema = z.strictObject({
  part: z.enum(['disks', 'memory']),
  doneMib: z.int().min(0),
  totalMib: z.int().min(0),
});
/** The progress of a live migration. */
export type LiveProgress = z.infer<typeof liveProgressSchema>;

/** The part of a move that makes it live. */
export const liveMigrationSchema = z.strictObject({
  /** Set if the move must stay live, and may not fall back to an offline migration. */
  only: z.literal(true).optional(),
  mibPerSecond: MOVE_OPTIONS.mibPerSecond,
  progress: liveProgressSchema.optional(),
});

/**
 * The last hand-over of a VM at the end of a live migration. It is valid only while `epoch` matches the VM's
 * assignment.
 */
export const arrivalSchema = z.strictObject({
  epoch: z.int().min(1),
  /**
   * The guest on its new host. `paused`: that host has not reported yet. `resumed`: it runs. `lost`: its process has
   * ended there, so it boots again.
   */
  state: z.enum(['paused', 'resumed', 'lost']),
  /** How long the guest was paused. Absent if n3xd restarted meanwhile. */
  pauseMs: z.int().min(0).optional(),
});

interface MayArrive {
  readonly arrival?: z.infer<typeof arrivalSchema> | undefined;
  readonly assignment: { readonly epoch: number } | null;
}

/**
 * Whether a VM was handed over in a live migration, and its new host has not yet reported that the guest has resumed.
 */
export function isArriving({ arrival, assignment }: MayArrive): boolean {
  return arrival?.state === 'paused' && arrival.epoch === assignment?.epoch;
}
