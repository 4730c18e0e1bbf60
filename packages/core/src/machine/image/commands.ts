/**
 * Schemas of the commands about images. An image is "pending" until a first host has made it from its source. Other
 * hosts then fetch copies.
 */
import { z } from 'zod';
import {
  imageContentSchema,
  imageIdSchema,
  imageProblemSchema,
  imageProgressSchema,
  imageRequestSchema,
} from '../../model/image/image.ts';
import { nameSchema } from '../../model/names.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId } from '../command-fields.ts';

const image = { name: vmNameSchema, id: imageIdSchema };
/**
 * The fields of a report about a host's copy of an image. `since` is the index at which the host was chosen. The report
 * is ignored if the leader has chosen again since.
 */
const ofCopy = { ...image, hostId, since: z.int().min(1) };

export const IMAGE_COMMANDS = [
  /** A user adds an image. `on` is the host that makes it, which an upload must name. */
  z.strictObject({
    type: z.literal('imageCreate'),
    name: vmNameSchema,
    request: imageRequestSchema,
    on: hostId.optional(),
    pool: nameSchema.optional(),
  }),
  z.strictObject({ type: z.literal('imageDelete'), name: vmNameSchema, id: imageIdSchema.optional() }),
  /** The leader chooses a host that must make or fetch an image. */
  z.strictObject({ type: z.literal('imageAssign'), ...image, on: hostId, pool: nameSchema }),
  /**
   * The leader withdraws its choice of a host. A host that has the whole image keeps it, unless it has left the cluster
   * or is lost.
   */
  z.strictObject({ type: z.literal('imageUnassign'), ...image, on: hostId, since: ofCopy.since }),
  /** The host does not have the whole image: not yet, or no longer. */
  z.strictObject({
    type: z.literal('imageLacking'),
    ...ofCopy,
    progress: imageProgressSchema.optional(),
    problem: imageProblemSchema.optional(),
  }),
  /** The host has made a pending image. This decides its content. */
  z.strictObject({ type: z.literal('imageMade'), ...ofCopy, content: imageContentSchema }),
  /** The host has failed to make a pending image. `isFinal` says that another host would fail too. */
  z.strictObject({ type: z.literal('imageFailed'), ...ofCopy, failure: imageProblemSchema, isFinal: z.boolean() }),
  /** The host has the whole image, with the right digest. */
  z.strictObject({ type: z.literal('imageHeld'), ...image, hostId, pool: nameSchema }),
] as const;

type Any = z.infer<(typeof IMAGE_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type ImageCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
