/** Images: disks that volumes begin as copies of, and ISOs for CD-ROM drives. The content of an image never changes. */

import { z } from 'zod';
import { backupIdSchema, TARGETS_MAX } from '../backup/vm-backups.ts';
import { collectionMarkSchema } from '../collection/collection.ts';
import { nameSchema, nixSystemSchema } from '../names.ts';
import { momentSchema, quiesceSchema } from '../snapshot/snapshot.ts';
import { bootSchema, imageRefSchema } from '../vm/boot.ts';
import { projectOf, qualifiedName, vmNameSchema } from '../vm/vm-name.ts';
import { snapshotIdSchema, volumeUidSchema } from '../volume/volume.ts';
import { isCatalogueRef, localImageName, shownUrl } from './image-names.ts';

/** Maximum number of images of one project. */
export const IMAGES_MAX = 256;
/** Number of hosts that keep an image even if no VM needs it there. */
export const IMAGE_HOLDERS = 3;
/** Maximum number of hosts that try a download. */
export const DOWNLOADERS_MAX = 3;

/** Unique id of an image: `i`, the Raft index that added it, and its number at that index. */
export const imageIdSchema = z.string().regex(/^i\d{1,16}-\d{1,6}$/, 'the id of an image is like i1042-0');

const sha256Schema = z.string().regex(/^[0-9a-f]{64}$/, 'a SHA-256 has 64 digits from 0-9 and a-f');

/**
 * The URL of an image. The pattern is strict, so that every parser finds the same server and the same password in it.
 */
export const imageUrlSchema = z
  .string()
  .max(4096)
  .regex(
    /^[!"$-[\]-~]+$/,
    'encode each space, #, backslash and letter outside ASCII, such as %20 for a space and %23 for #',
  )
  .regex(
    /^https?:\/\/(?:[^/?@]*@)?(?:[\w.-]+|\[[0-9a-fA-F:.]+\])(?::\d{1,5})?\//,
    'the URL of an image must be like https://HOST/PATH, or begin with http://. In a password, write %2F for / and %3F for ?',
  );

/** Where an image comes from. `sha256` is the expected digest of that file. */
export const imageSourceSchema = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('url'), url: imageUrlSchema, sha256: sha256Schema.optional() }),
  /**
   * An entry of n3x's catalogue, such as `debian/13`. The state has only its name, and the host that downloads it looks
   * up the URL. So hosts whose builds have different catalogues still have the same state.
   */
  z.strictObject({ type: z.literal('catalogue'), entry: imageRefSchema.refine(isCatalogueRef) }),
  z.strictObject({ type: z.literal('upload'), sha256: sha256Schema.optional() }),
  /** One disk of an image-based VM in the image's project. */
  z.strictObject({
    type: z.literal('vm'),
    vm: vmNameSchema,
    /** Default: its first disk. */
    volume: nameSchema.optional(),
    /** Name or id of a snapshot of the VM. Default: its present data. */
    snapshot: nameSchema.optional(),
    quiesce: quiesceSchema,
  }),
]);
/** Where an image comes from. */
export type ImageSource = z.infer<typeof imageSourceSchema>;

/** A source without the credentials of its URL. */
export function shownSource(source: ImageSource): ImageSource {
  return source.type === 'url' ? { ...source, url: shownUrl(source.url) } : source;
}

/** A user's request for a new image. */
export const imageRequestSchema = z.strictObject({
  source: imageSourceSchema,
  /** `raw` takes the file as it is, whatever it looks like. */
  format: z.literal('raw').optional(),
  /** The architecture of the system in it. Default: what n3x can tell. */
  system: nixSystemSchema.optional(),
  /** By default, a few hosts keep spare copies. With `false`, other hosts get it only when a VM needs it there. */
  spares: z.literal(false).optional(),
});
/** A user's request for a new image. */
export type ImageRequest = z.infer<typeof imageRequestSchema>;

/** What a host has found out about an image's content. */
export const imageContentSchema = z.strictObject({
  type: z.enum(['disk', 'iso']),
  /** The format of the source, for display. */
  format: z.string().max(32),
  /** SHA-256 of the source file. An image from a VM's disk has no source file, and repeats `digest` here. */
  sha256: sha256Schema,
  /** SHA-256 over the offset and SHA-256 of each MiB of the raw result that is not all zeros. So holes cost no time. */
  digest: sha256Schema,
  /** Size of the raw result. */
  bytes: z.int().min(1),
  /** MiB of data in it. This counts for pools and quotas. */
  usedMib: z.int().min(0),
  system: z.string().max(32).optional(),
});
/** What a host has found out about an image's content. */
export type ImageContent = z.infer<typeof imageContentSchema>;

/** A host's progress in getting an image. */
export const imageProgressSchema = z.strictObject({
  step: z.enum(['downloading', 'uploading', 'converting', 'copying']),
  bytes: z.int().min(0),
  totalBytes: z.int().min(0).optional(),
});
/** A host's progress in getting an image. */
export type ImageProgress = z.infer<typeof imageProgressSchema>;

/** Longest problem or failure of an image. */
export const IMAGE_PROBLEM_MAX = 512;
/** A problem or failure, in one line. */
export const imageProblemSchema = z.string().max(IMAGE_PROBLEM_MAX);

const copySchema = z.strictObject({
  hostId: z.int().min(1),
  pool: nameSchema,
  /** Raft index at which the host was chosen. Its reports name this index. */
  since: z.int().min(1),
  /** Set while the host has the complete image, and so counts as one of its holders. */
  isWhole: z.literal(true).optional(),
  progress: imageProgressSchema.optional(),
  /** Why its attempts fail. It tries again. */
  problem: imageProblemSchema.optional(),
});
/** A host that has an image, or must get it. */
export type ImageCopy = z.infer<typeof copySchema>;

/** The settings of a virtual machine that the system installed on its disk may depend on. */
export const imageMachineSchema = z.strictObject({
  firmware: bootSchema.shape.firmware.unwrap(),
  tpm: z.boolean(),
  os: bootSchema.shape.os.unwrap(),
  machine: bootSchema.shape.machine.unwrap(),
  diskBus: bootSchema.shape.diskBus.unwrap(),
  nic: bootSchema.shape.nic.unwrap(),
});
/** The settings of a virtual machine that the system installed on its disk may depend on. */
export type ImageMachine = z.infer<typeof imageMachineSchema>;

/** An image. It is pending until it has `content` or `failure`. From then on, its URL has no credentials. */
export const imageSchema = z.strictObject({
  kind: z.literal('image'),
  name: vmNameSchema,
  id: imageIdSchema,
  ...imageRequestSchema.shape,
  /** Hash of the request, to recognise a repeat of it. */
  requestHash: z.number(),
  content: imageContentSchema.optional(),
  failure: imageProblemSchema.optional(),
  /** The hosts that have given up downloading it. */
  tried: z.array(z.int().min(1)).max(DOWNLOADERS_MAX).optional(),
  /** While an image from a VM is pending: the snapshot that it keeps, and its volume there. */
  origin: z.strictObject({ snapshot: snapshotIdSchema, uid: volumeUidSchema }).optional(),
  /** Once an image from a VM is made: what the host saw when it took the snapshot of that data. */
  moment: momentSchema.optional(),
  /** For an image from the first disk of a VM: the machine that it ran on. */
  machine: imageMachineSchema.optional(),
  /** For an image from a VM: its backup in each target that has one. */
  backups: z
    .array(z.strictObject({ target: nameSchema, id: backupIdSchema }))
    .max(TARGETS_MAX)
    .optional(),
  /** One per host. A pending image has at most one: the host that makes it. */
  copies: z.array(copySchema),
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
  /** Absent unless `n3xctl apply` manages it. */
  collection: collectionMarkSchema.optional(),
});
export type Image = z.infer<typeof imageSchema>;

/** The states of an image. `lost`: no host has it any more. */
export const IMAGE_STATES = ['pending', 'ready', 'failed', 'lost'] as const;

export function imageState({ content, failure, copies }: Image): (typeof IMAGE_STATES)[number] {
  if (content === undefined) return failure === undefined ? 'pending' : 'failed';
  return copies.some(({ isWhole }) => isWhole) ? 'ready' : 'lost';
}

/** The copy that a host has, or must get. */
export function copyOn({ copies }: Image, hostId: number): ImageCopy | undefined {
  return copies.find((one) => one.hostId === hostId);
}

/** The Raft index that added an image. */
export function imageIndex(id: string): number {
  return Number(id.slice(1, id.indexOf('-')));
}

/** The name of the image that the spec of the VM or set `owner` calls `ref`. */
export function imageNameFor(owner: string, ref: string): string {
  return qualifiedName(projectOf(owner), localImageName(ref));
}
