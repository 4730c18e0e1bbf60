/**
 * Identifies the user or program behind a change: its actor. A "stamp" is the actor of a proposed command, plus the
 * details of how the request was authorised.
 */
import { z } from 'zod';
import { DECLARED_MAX } from '../collection/collection.ts';
import { nameSchema } from '../names.ts';

/** The principal of everyone who may write to a host's API socket: root and the socket's group. */
export const SOCKET_PRINCIPAL = 'socket';

/** The requester of a change, and the host that took the request. Changes by hosts and the leader have no actor. */
export const actorSchema = z.strictObject({
  /** The user, or {@link SOCKET_PRINCIPAL}. */
  principal: z.string().min(1).max(128),
  /** The host that took the request. */
  host: nameSchema,
});
/** The requester of a change, and the host that took the request. */
export type Actor = z.infer<typeof actorSchema>;

/** The transport by which a request reached the cluster. */
export const viaSchema = z.enum(['socket', 'tls']);

const shortTextSchema = z.string().max(128);

/** The actor of a proposed command, with the facts for the audit log and for the checks when it is applied. */
export const stampSchema = actorSchema.extend({
  /** The user whose grants limit the request. */
  user: shortTextSchema.optional(),
  /** The id of the key that came with the request. */
  key: shortTextSchema.optional(),
  via: viaSchema.optional(),
  ip: shortTextSchema.optional(),
  /** The action, such as `vm.create`, and the name and project of its object. */
  action: shortTextSchema.optional(),
  object: shortTextSchema.optional(),
  project: shortTextSchema.optional(),
  /** The roles and policies that allowed it. */
  policies: z.array(shortTextSchema).max(8).optional(),
  /**
   * The log index of the state in which the request was authorised. Absent for the socket, which needs no permission.
   */
  checkedAt: z.int().min(0).optional(),
  /** The projects that the command's volumes belonged to in that state. */
  volumesOf: z
    .array(shortTextSchema)
    .max(16 * DECLARED_MAX)
    .optional(),
  /**
   * A hash of the facts in that state that decided which further permissions the command needs, such as the objects
   * that it deletes.
   */
  reach: z.int().optional(),
  /** The Git commit for which a follow has made the request. */
  commit: shortTextSchema.optional(),
  /**
   * That follow. `seen` is its `modifiedIndex` at the time, and the request takes effect only while that index is
   * current.
   */
  follow: z.strictObject({ name: nameSchema, seen: z.int().min(1) }).optional(),
});
/** The actor of a proposed command, with the facts for the audit log and for the checks when it is applied. */
export type Stamp = z.infer<typeof stampSchema>;
/** The part of a stamp that the API adds to the principal. */
export type Permit = Omit<Stamp, keyof Actor>;
