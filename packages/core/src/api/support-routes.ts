/**
 * The route for a host's part of a support bundle (diagnostic data that a user hands to others). It needs no quorum.
 * `routes.ts` joins it with all others.
 */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { routeTable } from './route.ts';

/** Maximum number of VMs whose consoles one bundle contains. */
export const CONSOLES_MAX = 8;

/** A host's part of a bundle, without the secrets that this host knows. */
export const supportPartSchema = z.object({
  host: nameSchema,
  files: z
    .array(
      z.object({
        name: z.string().regex(/^[a-z0-9-]{1,24}\.[a-z]{3,4}$/),
        /** Set for a log of a VM. */
        vm: vmNameSchema.optional(),
        /** A text, or a JSON value. */
        content: z.unknown(),
      }),
    )
    .max(64),
  /** What the host could not collect, and why. */
  missing: z.array(z.object({ what: z.string(), why: z.string() })).max(64),
  /**
   * Secrets that are readable in the cluster's objects and events. The client must redact them in the lists that it
   * adds to the bundle itself.
   */
  exposed: z.array(z.string()),
  /** Names that its files may contain, by kind. */
  names: z.record(z.string().regex(/^[a-z]{1,16}$/), z.array(z.string().max(256))),
});
/** A host's part of a bundle. */
export type SupportPart = z.infer<typeof supportPartSchema>;

/** The routes by operation id. */
export const SUPPORT_ROUTES = routeTable('hosts', {
  getSupportPart: {
    method: 'GET',
    path: '/v1/support',
    summary: 'Collect the checks, configuration and logs of one host for a support bundle',
    access: { action: 'govern', resource: 'host', verb: 'support' },
    query: z.strictObject({
      /** Default: the answering host. */
      host: nameSchema.optional(),
      /** Comma-separated VMs whose consoles to add. */
      logs: z.string().max(2048).default(''),
    }),
    answer: { type: 'json', schema: supportPartSchema },
    errors: ['N3X_NOT_INITIALISED', 'N3X_NOT_FOUND', 'N3X_UNREACHABLE', 'N3X_TIMEOUT', 'N3X_VERSION', 'N3X_CONFLICT'],
  },
});
