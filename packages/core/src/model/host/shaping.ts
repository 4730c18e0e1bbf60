/**
 * What the cluster stores about traffic shaping, which imposes a link profile's latency, bandwidth and loss on real
 * traffic: the profiles of users, and the order to shape a host.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { PROFILE_NUMBERS } from './link-profile.ts';

/** Maximum number of profiles that users may create. */
export const PROFILES_MAX = 64;

const ms = z.number().min(0).max(4_000);
const permille = z.int().min(0).max(1_000);

/**
 * The parameters of one direction of a link, in the format of the simulator's files. Real links do not reproduce the
 * rare long delays.
 */
export const linkParamsSchema = z
  .strictObject({
    latency: z
      .strictObject({ minMs: ms, maxMs: ms, slowPermille: permille, slowMs: ms })
      .refine(
        ({ minMs, maxMs, slowMs }) => minMs <= maxMs && maxMs <= slowMs,
        'minMs, maxMs and slowMs must be in ascending order',
      ),
    bytesPerSecond: z.int().min(1_000).max(1_250_000_000),
    lossPermille: permille,
    duplicatePermille: permille,
    reorderPermille: permille,
  })
  .refine(
    ({ latency, reorderPermille }) => reorderPermille === 0 || latency.maxMs >= 1,
    'reordering needs a delay of 1 ms',
  );

/** A profile as users see it. */
export const linkProfileSchema = z.strictObject({ name: nameSchema, links: linkParamsSchema });
/** A profile that a user has created. Hosts recognise its traffic queues by the `number`. */
export const ownProfileSchema = linkProfileSchema.extend({ number: z.int().min(0).lt(PROFILE_NUMBERS) });

/** For how many seconds a host may be shaped. */
export const shapeSecondsSchema = z.int().min(5).max(86_400);
/** Longest text of a failure. */
export const SHAPE_FAILURE_MAX = 256;

/** The order to shape the traffic between a host and the other hosts. It stays until the host confirms its end. */
export const hostShapeSchema = z.strictObject({
  profile: nameSchema,
  seconds: shapeSecondsSchema,
  /** The log index of the order. */
  index: z.int().min(1),
  /** Wall clock of the order. For display only. */
  sinceMs: z.number(),
  /**
   * How far the host is: `asked` until it confirms the order, then `active`, and `ending` after a request to end early.
   * A host that is cut off by its own shaping cannot confirm it, and stays at `asked`.
   */
  step: z.enum(['asked', 'active', 'ending', 'failed']),
  failure: z.string().max(SHAPE_FAILURE_MAX).optional(),
});
/** The order to shape a host. */
export type HostShape = z.infer<typeof hostShapeSchema>;
