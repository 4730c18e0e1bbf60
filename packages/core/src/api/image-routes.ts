/** Routes of images; `routes.ts` joins them with all others. */
import { z } from 'zod';
import {
  IMAGE_STATES,
  imageContentSchema,
  imageIdSchema,
  imageMachineSchema,
  imageProgressSchema,
  imageRequestSchema,
} from '../model/image/image.ts';
import { UPLOAD_UPGRADE } from '../model/image/image-names.ts';
import { nameSchema } from '../model/names.ts';
import { momentSchema } from '../model/snapshot/snapshot.ts';
import { projectNameSchema, vmNameSchema } from '../model/vm/vm-name.ts';
import { noteShape } from './note-schemas.ts';
import { routeTable } from './route.ts';
import { CHANGE, READ } from './route-errors.ts';
import { changeResponseSchema, listSchema, readQuerySchema } from './schemas.ts';

/** An image as clients see it. */
export const imageViewSchema = z.object({
  kind: z.literal('image'),
  name: vmNameSchema,
  project: projectNameSchema,
  id: imageIdSchema,
  state: z.enum(IMAGE_STATES),
  /** What it waits for, or why it has failed or is lost. Empty when it is ready. */
  message: z.string(),
  /**
   * Where it came from: a URL without credentials and query, an entry of n3x's catalogue of images, `upload`, or a text
   * that names a VM.
   */
  source: z.string(),
  /** Describes its data. Null until the image is ready for the first time. */
  content: z.object(imageContentSchema.shape).nullable(),
  /** For an image from a VM: when its data was captured. */
  moment: z.object(momentSchema.shape).optional(),
  /**
   * For an image from the first disk of a VM: the virtual hardware that it ran on. `n3xctl vm create` takes its
   * defaults from that.
   */
  machine: z.object(imageMachineSchema.shape).optional(),
  /** For an image from a VM: the backup targets that have it. */
  backups: z.array(z.string()).optional(),
  /** The hosts that have a copy or are getting one. `isWhole` means that the copy is complete. */
  hosts: z.array(
    z.object({
      host: z.string(),
      pool: z.string(),
      isWhole: z.boolean(),
      reachable: z.boolean(),
      progress: z.object(imageProgressSchema.shape).nullable(),
      problem: z.string().nullable(),
    }),
  ),
  /** The VMs and sets that keep it from being deleted. */
  neededBy: z.array(z.string()),
  createdAtMs: z.number(),
  modifiedIndex: z.int(),
});
/** An image as clients see it. */
export type ImageView = z.infer<typeof imageViewSchema>;

const params = z.strictObject({ name: vmNameSchema });
const LOOKUP_ERRORS = [...READ, 'N3X_NOT_FOUND'] as const;
const EDIT_ERRORS = [...CHANGE, 'N3X_NOT_FOUND', 'N3X_VERSION'] as const;

/** Routes of images, by operation id. */
export const IMAGE_ROUTES = routeTable('images', {
  listImages: {
    method: 'GET',
    path: '/v1/images',
    summary: 'List images',
    access: { action: 'read', resource: 'image', verb: 'list', anywhere: true },
    query: readQuerySchema.extend({ project: projectNameSchema.optional() }),
    answer: { type: 'json', schema: listSchema(imageViewSchema) },
    errors: LOOKUP_ERRORS,
  },
  getImage: {
    method: 'GET',
    path: '/v1/images/:name',
    summary: 'Show one image',
    access: { action: 'read', resource: 'image', verb: 'get' },
    params,
    query: readQuerySchema,
    answer: { type: 'json', schema: imageViewSchema },
    errors: LOOKUP_ERRORS,
  },
  createImage: {
    method: 'PUT',
    path: '/v1/images/:name',
    summary: 'Add an image from a URL, the catalogue, an upload or a VM',
    description:
      'It replaces an image that has failed or is lost. A URL that the project has not approved also needs `vm.privileged`. An upload must begin within a minute. The disk of a VM also needs `vm.export` and `volume.restore`.',
    access: { action: 'write', resource: 'image', verb: 'create' },
    dryRun: true,
    params,
    /** `host` and `pool` get the first copy. Default: for an upload the host that is asked, otherwise any. */
    body: imageRequestSchema.extend({ host: nameSchema.optional(), pool: nameSchema.optional() }),
    privateBody:
      'the body must be JSON like {"source": {"type": "url", "url": "https://HOST/PATH"}}, with %23, %2F and %3F for #, / and ? in a password: GET /openapi.json has all fields',
    answer: { type: 'json', schema: changeResponseSchema.extend({ image: imageViewSchema, ...noteShape }) },
    errors: EDIT_ERRORS,
  },
  openImageUpload: {
    method: 'GET',
    path: '/v1/images/:name/upload',
    summary: 'Send the file of an image',
    description: `Needs the headers \`Connection: Upgrade\` and \`Upgrade: ${UPLOAD_UPGRADE}\`. After the answer 101, send the file in pieces, each after its length in 4 bytes (big endian). Send the length 0 at the end, and wait until the host closes the connection. The image has the result.`,
    access: { action: 'write', resource: 'image', verb: 'create' },
    params,
    answer: { type: 'upgrade', protocol: UPLOAD_UPGRADE },
    errors: [...LOOKUP_ERRORS, 'N3X_CONFLICT', 'N3X_UNREACHABLE', 'N3X_STORAGE'],
  },
  deleteImage: {
    method: 'DELETE',
    path: '/v1/images/:name',
    summary: 'Delete an image that nothing needs',
    description: 'Volumes that were made from it stay. With `id`, a later image of this name stays too.',
    access: { action: 'write', resource: 'image', verb: 'delete' },
    params,
    query: z.strictObject({ id: imageIdSchema.optional() }),
    answer: { type: 'json', schema: changeResponseSchema },
    errors: EDIT_ERRORS,
  },
});
