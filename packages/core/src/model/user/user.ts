/** Schemas of users, their API keys, and the policies that refine their roles. */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { SOCKET_PRINCIPAL } from './actor.ts';
import { grantSchema } from './role.ts';

/** Maximum number of users of a cluster. */
export const USERS_MAX = 10_000;
/** Maximum number of grants of one user. */
export const GRANTS_MAX = 256;
/** Maximum number of keys of a cluster. */
export const KEYS_MAX = 50_000;
/** Maximum number of keys of one user. */
export const USER_KEYS_MAX = 128;
/** Maximum number of policies of a cluster. */
export const POLICIES_MAX = 64;
/** Longest text of a policy, in characters. */
export const POLICY_LENGTH_MAX = 16_384;
export const DAY_MS = 86_400_000;
/** Time in ms after its last use at which a login expires. */
export const LOGIN_LIFE_MS = 90 * DAY_MS;
/** The version of the Cedar language in this build: 100 times the major version, plus the minor one. */
export const POLICY_LANGUAGE = 407;

/** The name of a user. Two names are reserved, because the audit log uses them for callers that are not users. */
export const userNameSchema = nameSchema.refine(
  (name) => name !== SOCKET_PRINCIPAL && name !== 'fleetlock',
  'n3x uses this name itself: choose another',
);

/** A person, with all grants. */
export const userSchema = z.strictObject({
  kind: z.literal('user'),
  name: userNameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  /** While set, the cluster accepts none of the user's keys. */
  disabled: z.boolean(),
  grants: z.array(grantSchema).max(GRANTS_MAX),
});
/** A person, with all grants. */
export type User = z.infer<typeof userSchema>;

/** SHA-256 of a key's secret, in hex. The client creates the secret, and the cluster never stores it. */
export const secretHashSchema = z.string().regex(/^[0-9a-f]{64}$/, 'a SHA-256 has 64 hex digits');
/** The public part of a key. */
export const keyIdSchema = z.string().regex(/^[0-9a-f]{16}$/, 'the id of a key has 16 hex digits');
/** The name of the device that a login belongs to, such as a laptop. It tells a user's logins apart. */
export const deviceSchema = z.string().regex(/^[A-Za-z0-9@._-]{1,64}$/, 'use 1 to 64 of A-Z a-z 0-9 @ . _ -');

/** How users refer to a key: by its id, its name, or `PROJECT.NAME`. */
export const keyReferenceSchema = z
  .string()
  .regex(/^(?:[a-z0-9-]{1,31}\.)?[a-z0-9-]{1,63}$/, 'use the id or the name of the key');

/** The id of the key with this hash. */
export function keyIdOf(secretHash: string): string {
  return secretHash.slice(0, 16);
}

/** A credential. */
export const keySchema = z.strictObject({
  kind: z.literal('key'),
  id: keyIdSchema,
  /**
   * An `invitation` is exchanged for one `login`, which acts as its user. A `machine` key is the token of a program,
   * and has its own name and grant.
   */
  type: z.enum(['invitation', 'login', 'machine']),
  secretHash: secretHashSchema,
  /** The key never allows more than this user may do. Absent for a machine key that was created on a host's socket. */
  user: userNameSchema.optional(),
  /**
   * For a login, the name of its device. For a machine key, its unique name: that is `PROJECT.NAME` if a key outside
   * the project already had NAME.
   */
  name: z.union([deviceSchema, keyReferenceSchema]).optional(),
  grant: grantSchema.optional(),
  /** The principal that created it. */
  maker: z.string().max(128),
  createdIndex: z.int(),
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  expiresAtMs: z.number(),
  /** Its last use, to within a day. */
  usedAtMs: z.number().optional(),
  /** The hosts that created it or have seen its secret. */
  hostIds: z.array(z.int()),
  /**
   * For an invitation that a user made for themselves: the login that made it. The invitation ends when that login
   * does.
   */
  madeWith: keyIdSchema.optional(),
  /** For an invitation that was used: the login that it was exchanged for. */
  usedFor: keyIdSchema.optional(),
});
/** A credential. */
export type Key = z.infer<typeof keySchema>;

/** The name that the creator of a machine key has chosen. */
export function chosenName({ name = '' }: Pick<Key, 'name'>): string {
  return name.slice(name.indexOf('.') + 1);
}

/** `PROJECT.NAME` for a machine key of one project, otherwise its name. */
export function fullKeyName(key: Pick<Key, 'name' | 'grant'>): string {
  return key.grant?.project === undefined ? chosenName(key) : `${key.grant.project}.${chosenName(key)}`;
}

/** The principal that a key acts as: its user, or `key:NAME` for a machine key. */
export function principalOf({ type, name, user }: Pick<Key, 'type' | 'name' | 'user'>): string {
  return type === 'machine' || user === undefined ? `key:${name}` : user;
}

export const policyTextSchema = z
  .string()
  .min(1, 'the policy is empty')
  .max(POLICY_LENGTH_MAX, `a policy has at most ${POLICY_LENGTH_MAX} characters`);

/** Statements in the Cedar language. They apply in addition to the roles. */
export const policySchema = z.strictObject({
  kind: z.literal('policy'),
  name: nameSchema,
  modifiedIndex: z.int(),
  createdAtMs: z.number(),
  text: policyTextSchema,
  /** The {@link POLICY_LANGUAGE} of the host that validated it. */
  language: z.int(),
});
/** Statements in the Cedar language. */
export type Policy = z.infer<typeof policySchema>;
