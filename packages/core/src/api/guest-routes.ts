/**
 * The route that returns a guest's report about itself. The VM's host queries the guest agent on request. The report
 * never enters the log, and no decision depends on it.
 */
import { z } from 'zod';
import { vmNameSchema } from '../model/vm/vm-name.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';

/** Maximum number of items of a list in a report. */
export const GUEST_LIST_MAX = 64;
/** Maximum length of a string in a report. */
export const GUEST_TEXT_MAX = 256;

/** A short string without control characters. */
const printableText = z
  .string()
  .max(GUEST_TEXT_MAX)
  .refine((one) => !/\p{C}/u.test(one));
const capacitySchema = z.object({ totalBytes: z.number().min(0), freeBytes: z.number().min(0) });
const optionalList = <Item extends z.ZodType>(item: Item) => z.array(item).max(GUEST_LIST_MAX).optional();

/** What a guest says about itself. A field is absent if the guest does not report it. */
const guestReportSchema = z.object({
  /** Why the guest agent's report is missing or incomplete. `NotAsked`: the VM's host did not answer. */
  problem: z
    .object({
      code: z.enum(['NoPort', 'NoAgent', 'Busy', 'Paused', 'NoAnswer', 'BadAnswer', 'NotAsked']),
      message: printableText,
    })
    .optional(),
  agentVersion: printableText.optional(),
  system: printableText.optional(),
  kernel: printableText.optional(),
  hostName: printableText.optional(),
  /** Without loopback and link-local addresses. */
  addresses: optionalList(z.object({ link: printableText, address: printableText, prefix: z.int() })),
  fileSystems: optionalList(capacitySchema.extend({ mountPoint: printableText, type: printableText })),
  /** Caches that the guest can drop count as free. */
  memory: capacitySchema.optional(),
  /** The guest's clock minus the host's clock. */
  clockOffsetMs: z.number().optional(),
  /** The ssh keys of the user root. */
  rootKeys: optionalList(z.object({ fingerprint: printableText, comment: printableText, isInSpec: z.boolean() })),
  /**
   * For an image-based VM: whether the guest has all ssh keys of its spec, and none that were removed from the spec.
   */
  login: z.object({ isConfirmed: z.boolean(), message: printableText }).optional(),
});
/** What a guest says about itself. */
export type GuestReport = z.infer<typeof guestReportSchema>;

/** The routes by operation id. */
export const GUEST_ROUTES = routeTable('vms', {
  getVmGuest: {
    method: 'GET',
    path: '/v1/vms/:name/guest',
    summary: 'Ask the guest for its system, addresses, free space and keys',
    description: 'The guest may lie. `guest` is null while the VM has no process.',
    access: { action: 'read', resource: 'vm', verb: 'get' },
    params: z.strictObject({ name: vmNameSchema }),
    answer: { type: 'json', schema: z.object({ guest: guestReportSchema.nullable() }) },
    errors: [...READ, 'N3X_NOT_FOUND'],
  },
});
