/**
 * Schemas of the log's commands about users, API keys and policies. A key is an invitation, a login, or a machine key
 * for a program. Only the hash of its secret enters the log.
 */
import { z } from 'zod';
import { nameSchema } from '../../model/names.ts';
import { grantSchema } from '../../model/user/role.ts';
import {
  deviceSchema,
  keyIdSchema,
  policyTextSchema,
  secretHashSchema,
  userNameSchema,
} from '../../model/user/user.ts';
import { hostId } from '../command-fields.ts';

const name = userNameSchema;
const secretHash = secretHashSchema;
/** The lifetime of a key. It counts from the time in the proposal. */
const ttlSeconds = z.int().min(1);

/** One schema for each command type. */
export const USER_COMMANDS = [
  z.strictObject({ type: z.literal('userCreate'), name }),
  /** Creates the user if necessary, adds the grant, and stores an invitation. */
  z.strictObject({ type: z.literal('userInvite'), name, grant: grantSchema.optional(), secretHash, ttlSeconds }),
  z.strictObject({ type: z.literal('userSet'), name, disabled: z.boolean() }),
  /** Deletes the user's keys too. */
  z.strictObject({ type: z.literal('userDelete'), name }),
  z.strictObject({ type: z.literal('userGrant'), name, grant: grantSchema }),
  z.strictObject({ type: z.literal('userRevoke'), name, grant: grantSchema }),
  /** Creates a machine key that belongs to the requesting user. */
  z.strictObject({ type: z.literal('keyCreate'), name: nameSchema, grant: grantSchema, secretHash, ttlSeconds }),
  /** Stores an invitation for the user of the requesting login. */
  z.strictObject({ type: z.literal('keyInvite'), secretHash, ttlSeconds }),
  /** Uses up an invitation, and creates a login. It can be repeated with the same hash. */
  z.strictObject({ type: z.literal('keyLogin'), invitation: keyIdSchema, secretHash, device: deviceSchema.optional() }),
  z.strictObject({ type: z.literal('keyRevoke'), id: keyIdSchema }),
  /** A host has accepted the key. This renews a login. */
  z.strictObject({ type: z.literal('keyUsed'), id: keyIdSchema, hostId }),
  /** Stores a policy. The proposing host has validated the text, with the Cedar version `language`. */
  z.strictObject({ type: z.literal('policySet'), name: nameSchema, text: policyTextSchema, language: z.int() }),
  z.strictObject({ type: z.literal('policyDelete'), name: nameSchema }),
] as const;

type AnyUserCommand = z.infer<(typeof USER_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type UserCommand<T extends AnyUserCommand['type'] = AnyUserCommand['type']> = Extract<
  AnyUserCommand,
  { type: T }
>;
