/**
 * Identifies the user or program behind a change: its actor. A "stamp" is the actor of a proposed command, plus the
 * details of how the request was authorised.
 */
import { z } from 'zod';
import { DECLARED_MAX } from '../collection/collection.ts';
import { nameSchema } from '../names.ts';

/** Stands for everyone who may write to a host's API socket: root and the socket's group. */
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

const word = z.string().max(128);

/** The actor of a proposal, with the facts for the audit log and for `apply`. All optional fields need format 4. */
export const stampSchema = actorSchema.extend({
  /** The user whose grants limit the request. */
  user: word.optional(),
  /** The id of the key that came with the request. */
  key: word.optional(),
  via: viaSchema.optional(),
  ip: word.optional(),
  /** The action, such as `vm.create`, and the name and project of its object. */
  action: word.optional(),
  object: word.optional(),
  project: word.optional(),
  /** The roles and policies that allowed it. */
  policies: z.array(word).max(8).optional(),
  /**
   * The log index of the state in which the request was authorised. Absent for the socket, which needs no permission.
   */
  checkedAt: z.int().min(0).optional(),
  /** The projects that the command's volumes belonged to in that state. */
  volumesOf: z
    .array(word)
    .max(16 * DECLARED_MAX)
    .optional(),
  /** A hash of the objects that the command reached in that state. It needs format 6. */
  reach: z.int().optional(),
  /** The Git commit for which a follow has made the request. It needs command format 7. */
  commit: word.optional(),
  /** That follow, and its `modifiedIndex` at the time. The request takes effect only while that index is current. */
  follow: z.strictObject({ name: nameSchema, seen: z.int().min(1) }).optional(),
});
/** The actor of a proposal, with the facts for the audit log and for `apply`. */
export type Stamp = z.infer<typeof stampSchema>;
/** The part of a stamp that the API adds to the principal. */
export type Permit = Omit<Stamp, keyof Actor>;
