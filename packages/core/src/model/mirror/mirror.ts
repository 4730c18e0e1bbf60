/**
 * Mirrors: volumes that more than one host can use without a copy. DRBD keeps two equal images on two hosts. Ceph keeps
 * one image that every host can map. See docs/internals/decisions/mirrors.md.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';

/** The program that keeps a mirror. `rbd` is Ceph's block device. */
export const mirrorEngineSchema = z.enum(['drbd', 'rbd']);
/** The program that keeps a mirror. */
export type MirrorEngine = z.infer<typeof mirrorEngineSchema>;

/** Name of a DRBD resource or RBD image: the start of the cluster's id, and the Raft index that created it. */
export const mirrorNameSchema = z.string().regex(/^n3x-[0-9a-f]{8}-\d{1,16}$/, 'a mirror is like n3x-0123abcd-1042');

/** The name of the mirror that a cluster creates at this Raft index. */
export function mirrorName(clusterId: string, index: number): string {
  return `n3x-${clusterId.slice(0, 8)}-${index}`;
}

/** An IP address, as it is written into the configuration of DRBD. */
export const mirrorAddressSchema = z.union([z.ipv4(), z.ipv6()]);

/** A client of Ceph, as the kernel prints it: `192.0.2.1:0/3710147553`. Without the last part it would name a whole host. */
export const cephClientSchema = z.string().regex(/^(?:[0-9.]{7,15}|\[[0-9a-f:.]{2,45}\]):\d{1,5}\/[1-9]\d{0,9}$/);

/** The TCP ports of DRBD. Each mirror has one. */
export const MIRROR_PORTS = { first: 7800, count: 1000 } as const;
/** The first minor number of DRBD devices. Lower ones are left to the host's owner. */
export const FIRST_MINOR = 2000;

/** Time in ms from one comparison of two images to the next, and after one that has found a difference. */
export const COMPARE_MS = { usual: 7 * 86_400_000, afterDifference: 86_400_000 } as const;

/** Maximum number of replaced peers of a mirror that still have an image. */
export const FORMER_PEERS_MAX = 8;

/** The part of a mirror that belongs to its volume. Placement needs nothing else. */
export const volumeMirrorSchema = z.strictObject({
  name: mirrorNameSchema,
  engine: mirrorEngineSchema,
  /** DRBD: the host with the second image. `inSync` promises that it has every acknowledged write. */
  peer: z.strictObject({ hostId: z.int().min(1), host: nameSchema, inSync: z.boolean() }).optional(),
});
/** The part of a mirror that belongs to its volume. */
export type VolumeMirror = z.infer<typeof volumeMirrorSchema>;

/** A host that stores or uses a mirror. */
export const mirrorMemberSchema = z.strictObject({
  hostId: z.int().min(1),
  /** DRBD: where it listens. */
  address: mirrorAddressSchema.optional(),
  /**
   * The last epoch for which the host opened the mirror, or 0. The host stores that epoch with its image too, so an
   * image with an older one comes from an old disk.
   */
  epoch: z.int().min(0),
  /** What does not work on this host. */
  problem: z.string().max(256).optional(),
  /** Set when it has deleted its part. */
  removed: z.literal(true).optional(),
});
/** A host that stores or uses a mirror. */
export type MirrorMember = z.infer<typeof mirrorMemberSchema>;

/** An opening: the epoch for which a host has the mirror open, and that host's Ceph client. */
const openingSchema = z.strictObject({ epoch: z.int().min(1), client: cephClientSchema.optional() });

/** A comparison of both images that has not ended. `hasDiffered` is set once it has found a difference. */
const comparisonSchema = z.strictObject({
  begunAtMs: z.number(),
  doneMib: z.int().min(0),
  hasDiffered: z.literal(true).optional(),
});

/**
 * The last difference that a comparison has found. `host` is the peer, and `isPending` is set until that peer is in
 * sync again.
 */
const differenceSchema = z.strictObject({
  atMs: z.number(),
  kib: z.int().min(1),
  host: nameSchema,
  isPending: z.literal(true).optional(),
});

/**
 * A mirror. It outlives its volume until its members have deleted their parts, and keeps its DRBD port and minor number
 * until then.
 */
export const mirrorSchema = z.strictObject({
  kind: z.literal('mirror'),
  name: mirrorNameSchema,
  engine: mirrorEngineSchema,
  /** Uid of its volume. */
  volume: z.string().max(32),
  pool: nameSchema,
  sizeMib: z.int().min(1),
  /** DRBD: two hosts, whose positions are their node ids. Ceph: the last host that used it. */
  members: z.array(mirrorMemberSchema).min(1).max(2),
  /**
   * DRBD: the host that a user wants as the new peer. The volume's host switches to that peer once it has checked its
   * own image.
   */
  nextPeer: z.int().min(1).optional(),
  /** DRBD: replaced peers that have not deleted their images yet. */
  formerPeers: z.array(z.int().min(1)).max(FORMER_PEERS_MAX).optional(),
  /** `pairedAt` is the Raft index that chose the two hosts. */
  drbd: z.strictObject({ minor: z.int().min(0), port: z.int().min(1), pairedAt: z.int().min(1) }).optional(),
  /**
   * Raft index of the last change that invalidates what hosts have observed. A report that is based on an observation
   * must name this index.
   */
  revision: z.int().min(1),
  /**
   * When DRBD loses its peer, it asks the cluster for permission to continue alone. This identifies the last such
   * request that was granted.
   */
  granted: z.string().max(64).optional(),
  /** Set while the mirror's initial content is being written, from the first write until the content is complete. */
  isBegun: z.literal(true).optional(),
  /** The opening that is allowed to write. A VM starts only after this is recorded. */
  opened: openingSchema.optional(),
  /**
   * The opening of the host that last received the VM in a live migration. It is valid only while that migration is
   * copying (its step `stream`).
   */
  incoming: openingSchema.optional(),
  /** Ceph: the client of the host that has handed the VM over. Each later opening shuts that client out. */
  formerClient: cephClientSchema.optional(),
  /** DRBD: set if the peer was chosen in command format 9 or later. Any other is trusted only after a comparison. */
  isPeerFresh: z.literal(true).optional(),
  /** DRBD: when the last complete comparison ended. */
  comparedAtMs: z.number().optional(),
  comparison: comparisonSchema.optional(),
  /** The last difference that was found. It stays set until a complete comparison finds none. */
  difference: differenceSchema.optional(),
  modifiedIndex: z.int(),
});
export type Mirror = z.infer<typeof mirrorSchema>;

/**
 * MiB of the file below a DRBD device: the volume, plus DRBD's metadata. That has one bit for every 4 KiB (1 MiB for
 * every 32,768 MiB), and less than 1 MiB of other things.
 */
export function drbdImageMib(sizeMib: number): number {
  return sizeMib + Math.ceil(sizeMib / 32_768) + 1;
}

/**
 * Returns the MiB that a copy of a volume needs. A DRBD device spans all of its image file except the metadata, which
 * may exceed the volume's size, and guests use that extra space too.
 */
export function copyMib({ sizeMib, mirror }: { sizeMib: number; mirror?: VolumeMirror | undefined }): number {
  return mirror?.engine === 'drbd' ? drbdImageMib(sizeMib) : sizeMib;
}

/** The parts of a host record that say which pools are mirrored. */
interface MirrorHost {
  readonly id: number;
  readonly settings: {
    readonly pools?: readonly { readonly name: string; readonly mirror?: MirrorEngine | undefined }[] | undefined;
  };
}

/** The engine of a host's pool; undefined for a pool that only this host can use. */
export function poolEngine(host: MirrorHost | undefined, pool: string): MirrorEngine | undefined {
  return host?.settings.pools?.find(({ name }) => name === pool)?.mirror;
}

/** A volume that may have a mirror. `origin` is set while it is still being filled with its first data. */
type MaybeMirrored = { readonly mirror?: VolumeMirror | undefined; readonly pool: string; origin?: unknown };

/**
 * Why a host cannot take over a mirrored volume.
 * - `filling`: the volume's own host may still be writing its initial content.
 * - `pool`: the host has no such pool with the mirror's engine.
 * - `peer`: the host is not the DRBD peer.
 * - `behind`: the host is the peer, but is out of sync.
 */
export type TakeOverObstacle = 'filling' | 'pool' | 'peer' | 'behind';

/** Why a host cannot take a mirrored volume over. Undefined if it can, or if the volume has no mirror. */
export function takeOverObstacle(
  { mirror, pool, origin }: MaybeMirrored,
  host: MirrorHost,
): TakeOverObstacle | undefined {
  if (mirror === undefined) return undefined;
  if (origin !== undefined) return 'filling';
  if (poolEngine(host, pool) !== mirror.engine) return 'pool';
  if (mirror.engine === 'rbd') return undefined;
  if (mirror.peer?.hostId !== host.id) return 'peer';
  return mirror.peer.inSync ? undefined : 'behind';
}

/** Whether a host can take over a mirrored volume from another host, with all its acknowledged writes. */
export function canTakeOver(volume: MaybeMirrored, host: MirrorHost): boolean {
  return volume.mirror !== undefined && takeOverObstacle(volume, host) === undefined;
}
