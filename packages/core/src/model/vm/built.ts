/**
 * Records the inputs and the result of a build, so that other hosts run the same build even after the flake has moved
 * on.
 */
import { z } from 'zod';
import { flakeRefSchema } from '../names.ts';
import { machineTypeSchema } from './boot.ts';

/** Maximum number of flake references of one VM: its modules, nixpkgs and microvm.nix. */
export const PINS_MAX = 18;

/** The sources that every inline VM needs. */
export const SOURCE_ROLES = ['nixpkgs', 'microvm'] as const;
/** One of the sources that every inline VM needs. */
export type SourceRole = (typeof SOURCE_ROLES)[number];

/** The confined host that has reported something for which no server vouches; see `machine/vm/vouching.ts`. */
export const agentIdSchema = z.int().min(1).optional();

/** A pin: a flake reference and what it resolved to. */
export const pinSchema = z.strictObject({
  /** As written in the VM's spec or the host's configuration. */
  ref: flakeRefSchema,
  /**
   * The reference with its revision or hash. Absent for sources that exist only in the Nix store, such as a dirty Git
   * tree.
   */
  locked: flakeRefSchema.optional(),
  /** The copy in the Nix store: a `path:` reference with its hash. */
  stored: flakeRefSchema.optional(),
  /**
   * The default source (nixpkgs or microvm.nix) that this pin resolves. Absent if the VM's spec names the reference.
   */
  role: z.enum(SOURCE_ROLES).optional(),
  agentId: agentIdSchema,
});
/** A flake reference and what it resolved to. */
export type Pin = z.infer<typeof pinSchema>;

/** NixOS's `system.stateVersion`: the release whose formats of data a guest keeps. */
export const stateVersionSchema = z.string().regex(/^\d{1,4}\.\d{1,2}$/);

const builtFields = {
  /** Store path of the runner. */
  runner: z.string().max(512),
  pins: z.array(pinSchema).max(PINS_MAX),
  /** Only for a generated NixOS VM. Its later builds keep the value. */
  stateVersion: stateVersionSchema.optional(),
  /** Only for an image-based VM. Its later builds keep the value. */
  machineType: machineTypeSchema.optional(),
  /**
   * Set if the runner was made from a template, which generated NixOS VMs share: the hash of that template's flake. VMs
   * with the same hash can use the same template.
   */
  template: z
    .string()
    .regex(/^[0-9a-f]{32}$/)
    .optional(),
} as const;

/** A runner and the inputs it was built from. */
export const builtSchema = z.strictObject(builtFields);
/** A runner and the inputs it was built from. */
export type Built = z.infer<typeof builtSchema>;

/** A runner and its inputs, with the VM's generation that it was built for. */
export const knownBuildSchema = z.strictObject({
  ...builtFields,
  /** Generation of the VM that requested the build. */
  generation: z.int().min(1),
  /** How often the same source had been rebuilt by then. */
  rebuilds: z.int().min(0),
  agentId: agentIdSchema,
});
/** A build of a VM and the inputs it was made from. */
export type KnownBuild = z.infer<typeof knownBuildSchema>;

/**
 * A confined host's request that the servers resolve the sources of a build, because it is not trusted to choose them.
 */
export const lookupSchema = z.strictObject({
  /** The VM's generation at the request. After a failed build, any change makes the host ask again. */
  generation: z.int().min(1),
  /** Absent until the leader has resolved the sources. The host resolves any remaining ones itself. */
  pins: z.array(pinSchema).max(PINS_MAX).optional(),
});
