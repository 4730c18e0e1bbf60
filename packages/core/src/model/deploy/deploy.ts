/**
 * A deploy: the activation of a host's NixOS configuration, which hands that host's guests and other objects to the
 * cluster. They form the host's own collection. `docs/internals/decisions/deploys.md` has the reasons.
 */
import { z } from 'zod';
import { DECLARED_KINDS, DECLARED_MAX } from '../collection/collection.ts';
import { vmNameSchema } from '../vm/vm-name.ts';

/** Number of earlier configurations that a host's record remembers. */
export const FORMER_DIGESTS_MAX = 16;
/** Maximum number of problems that a deploy records, and the maximum length of each. */
export const DEPLOY_PROBLEMS_MAX = 64;
export const DEPLOY_PROBLEM_LENGTH_MAX = 1024;

/** Identifies one activation. */
export const deployIdSchema = z.string().regex(/^[\w-]{1,64}$/);

/** How a configuration came to run on its host. */
export const activationSchema = z.strictObject({
  id: deployIdSchema,
  /** Hash of what the configuration declares. */
  digest: z.string().regex(/^[0-9a-f]{1,64}$/),
  /** `switch`: somebody has just asked for this configuration. `boot`: the host has started with it, perhaps by accident. */
  cause: z.enum(['switch', 'boot']),
  /**
   * When somebody last asked for it, by the host's wall clock. For a boot, that is when it became a generation or the
   * default. Absent if it is neither.
   */
  askedAtMs: z.int().optional(),
});
export type Activation = z.infer<typeof activationSchema>;

const reference = { kind: z.enum(DECLARED_KINDS), name: vmNameSchema };

/** An object that a host's configuration declares. */
export const declaredObjectSchema = z.strictObject({
  ...reference,
  /** Set for a guest of its `microvm.vms`. */
  isMicrovm: z.literal(true).optional(),
  /** For a guest that the host has built: the store path of the runner that it should have. */
  runner: z.string().max(512).optional(),
});

const deployedObjectSchema = declaredObjectSchema.extend({
  /**
   * Work that is left from a change of the list. `new`: it must be started once. `moved`: so must a guest that another
   * host has declared before, after its data has come here. `removed`: it is no longer declared, and must be stopped once.
   */
  change: z.enum(['new', 'moved', 'removed']).optional(),
});
/** An object of a host's last deploy. */
export type DeployedObject = z.infer<typeof deployedObjectSchema>;

export const deployProblemSchema = z.strictObject({
  ...reference,
  message: z.string().max(DEPLOY_PROBLEM_LENGTH_MAX),
  /** Set if it ends by itself once another host no longer declares the guest. */
  awaitsHost: z.literal(true).optional(),
});
/** Why an object is not as its host declares it. */
export type DeployProblem = z.infer<typeof deployProblemSchema>;

/** The last deploy of a host. */
export const deploySchema = activationSchema.omit({ cause: true }).extend({
  /** The Raft index at which it began. */
  index: z.int(),
  state: z.enum(['applying', 'done']),
  /** Set if nobody has asked for it again. It then leaves the guests alone that have left their declared build. */
  isRepeat: z.literal(true).optional(),
  /** Set if the host has booted an older configuration. `id` is that activation's, and all else is of the last deploy. */
  isOutdated: z.literal(true).optional(),
  objects: z.array(deployedObjectSchema).max(2 * DECLARED_MAX),
  problems: z.array(deployProblemSchema).max(DEPLOY_PROBLEMS_MAX),
  /** The VMs and sets that it has changed. */
  changed: z.array(vmNameSchema).max(2 * DECLARED_MAX),
  /** The digests of earlier deploys, the newest last. */
  formerDigests: z.array(activationSchema.shape.digest).max(FORMER_DIGESTS_MAX),
});
export type Deploy = z.infer<typeof deploySchema>;

/** The collection of a host's configuration. */
export function hostCollection(host: string): string {
  return `host-${host}`.slice(0, 63).replace(/-+$/, '');
}

/** The entry of an object that a deploy declares. */
export function declaredIn(
  deploy: Pick<Deploy, 'objects'> | undefined,
  { kind, name }: Pick<DeployedObject, 'kind' | 'name'>,
): DeployedObject | undefined {
  return deploy?.objects.find((one) => one.kind === kind && one.name === name && one.change !== 'removed');
}
