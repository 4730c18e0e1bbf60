/**
 * Schemas of the commands about mirrors. Hosts propose all but the first. The "members" of a mirror are the volume's
 * host and, with DRBD, its "peer", which has the second image. A report with a `revision` counts only if the mirror has
 * not changed since.
 */
import { z } from 'zod';
import { cephClientSchema, mirrorAddressSchema, mirrorNameSchema } from '../../model/mirror/mirror.ts';
import { nameSchema } from '../../model/names.ts';
import { volumeUidSchema } from '../../model/volume/volume.ts';
import { epoch, hostId } from '../command-fields.ts';

const name = mirrorNameSchema;
const revision = z.int().min(1);

export const MIRROR_COMMANDS = [
  /**
   * A user wants another peer for a volume on DRBD, and for the other ones of its VM. Without `host`, the cluster
   * chooses.
   */
  z.strictObject({ type: z.literal('volumeReplacePeer'), uid: volumeUidSchema, host: nameSchema.optional() }),
  /**
   * The host of a volume asks for its mirror. It also asks for a new peer if a user wants that, or if the old peer has
   * left the cluster.
   */
  z.strictObject({ type: z.literal('mirrorPair'), hostId, volume: volumeUidSchema }),
  /** A member reports where it listens, and what does not work. */
  z.strictObject({
    type: z.literal('mirrorReport'),
    hostId,
    name,
    address: mirrorAddressSchema.optional(),
    problem: z.string().max(256).optional(),
  }),
  /**
   * The peer is out of sync: the volume's host continues without it, or the peer has lost its image. `ask` identifies
   * DRBD's request to continue without the peer, which this command grants.
   */
  z.strictObject({ type: z.literal('mirrorBehind'), hostId, name, ask: z.string().max(64).optional() }),
  /** The volume's host sees both images up to date. Ignored if the mirror has changed since `revision`. */
  z.strictObject({ type: z.literal('mirrorInSync'), hostId, name, revision }),
  /**
   * The volume's host has compared both images up to `doneMib`, where 0 begins a comparison. It may also have found
   * blocks that differ. Ignored if the mirror has changed since `revision`.
   */
  z.strictObject({
    type: z.literal('mirrorCompared'),
    hostId,
    name,
    revision,
    doneMib: z.int().min(0),
    differingKib: z.int().min(1).optional(),
  }),
  /**
   * The host of the volume's VM, or the target of its live migration, has opened the mirror. It may start a process
   * only after this. `client` is its address as a client of Ceph.
   */
  z.strictObject({
    type: z.literal('mirrorOpened'),
    hostId,
    name,
    epoch,
    revision,
    client: cephClientSchema.optional(),
  }),
  /** The volume's host is about to write the first content, has written all of it, or no longer finds the mirror. */
  z.strictObject({ type: z.literal('mirrorContent'), hostId, name, stage: z.enum(['begun', 'whole', 'lost']) }),
  /** The host has deleted its part of a mirror without a volume, or its image as a former peer. */
  z.strictObject({ type: z.literal('mirrorRemoved'), hostId, name }),
] as const;

type Any = z.infer<(typeof MIRROR_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type MirrorCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
