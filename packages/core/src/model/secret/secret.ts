/**
 * Secrets. The state holds each value encrypted with its own data key. A "wrap" is a copy of that data key, encrypted
 * for one reader: a host, a backup target or the recovery key.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';
import { vmNameSchema } from '../vm/vm-name.ts';
import { carriedNameSchema, isCarriedName } from './carried.ts';
import { SECRET_BYTES_MAX, VM_SECRETS_MAX } from './secret-limits.ts';

/** The `hostId` in a wrap for the recovery key, or for the key of a backup target. */
export const NO_HOST_ID = 0;
/** Maximum number of seal keys that a host holds at the same time. */
export const SEAL_KEYS_MAX = 4;
/** Maximum number of former hosts in a secret's `exposedBy`. */
export const EXPOSED_BY_MAX = 16;

/** Maximum number of hosts that get a secret by name. */
export const SECRET_HOSTS_MAX = 256;

/** The public half of an X25519 key of age (https://age-encryption.org/v1). */
export const recipientSchema = z
  .string()
  .regex(/^age1[02-9ac-hj-np-z]{58}$/, 'an age recipient starts with age1 and has 62 characters');

/** The recipients of a host's seal keys, newest first. */
export const sealKeysSchema = z.array(recipientSchema).min(1).max(SEAL_KEYS_MAX);

/** A secret's data key, encrypted so that only one reader can open it. */
export const wrapSchema = z.strictObject({
  hostId: z.int().min(NO_HOST_ID),
  /** The backup target whose key opens it. */
  target: nameSchema.optional(),
  recipient: recipientSchema,
  /** An age file, in base64. */
  key: z.string().max(512),
});
/** A secret's data key, encrypted so that only one reader can open it. */
export type Wrap = z.infer<typeof wrapSchema>;

/** Returns the id of a wrap's reader: the name of its backup target, or else its host id. */
export function readerOf({ hostId, target }: Pick<Wrap, 'hostId' | 'target'>): string | number {
  return target ?? hostId;
}

/** An encrypted value. */
export const sealedSchema = z.strictObject({
  /** The cluster's id at the time of the encryption. A recovery gives the cluster a new id. */
  clusterId: z.string().length(32),
  /** Nonce, ciphertext and tag, in base64. Nonce and tag add 28 bytes to the value. */
  data: z.string().max(Math.ceil((SECRET_BYTES_MAX + 28) / 3) * 4),
});

/**
 * What running VMs do about a new version of a secret: they `restart`, or with `none` they get it at their next start.
 * This is unrelated to following a Git branch.
 */
export const onNewVersionSchema = z.enum(['restart', 'none']);

/** Hosts that get a secret as a file, by name. */
export const secretHostsSchema = z.union([z.literal('all'), z.array(nameSchema).max(SECRET_HOSTS_MAX)]);

/** The secrets of a VM. The names have no project prefix, so a VM cannot use another project's secret. */
export const vmSecretsSchema = z
  .array(
    z
      .string()
      .regex(/^[^.]*$/, 'a VM can only use secrets of its project: leave the project out')
      .pipe(nameSchema),
  )
  .min(1)
  .max(VM_SECRETS_MAX)
  .refine((names) => new Set(names).size === names.length, 'a secret is named twice');

/**
 * The name of a secret that belongs to a backup target. No project can be called `_target`, so no VM, grant or route
 * for secrets can name it.
 */
export const targetSecretNameSchema = z.string().regex(/^_target\.[0-9a-f]{16}$/);

/** Whether a secret belongs to a backup target, and not to a project. Users see nothing of it. */
export function isTargetSecret(name: string): boolean {
  return name.startsWith('_target.');
}

/** Whether a secret belongs to a project. Users see no other. */
export function isOfProject(name: string): boolean {
  return !isTargetSecret(name) && !isCarriedName(name);
}

/** A secret. Only its newest version is kept. */
export const secretSchema = z.strictObject({
  kind: z.literal('secret'),
  name: z.union([vmNameSchema, targetSecretNameSchema, carriedNameSchema]),
  version: z.int().min(1),
  createdAtMs: z.number(),
  /** When this version was set. */
  setAtMs: z.number(),
  modifiedIndex: z.int(),
  /** Log index of the last change by a user. Adding or removing wraps does not count. */
  changedIndex: z.int(),
  /** Log index at which this version was set. Unlike the version number, it is not used again after a deletion. */
  valueIndex: z.int(),
  follow: onNewVersionSchema,
  hosts: secretHostsSchema,
  /**
   * Names that were dropped from `hosts` when their hosts left the cluster. They stay here until a user decides about
   * them.
   */
  droppedHosts: z.array(nameSchema).max(SECRET_HOSTS_MAX).optional(),
  /** The backup target that has used this value as its key or login. The mark outlasts the target, as its backups do. */
  keyOf: nameSchema.optional(),
  /** Set if this value came from a user who may not deliver secrets to hosts. */
  byMember: z.literal(true).optional(),
  sealed: sealedSchema,
  /** At most one per reader. */
  wraps: z.array(wrapSchema),
  /** Member hosts that have ever had a wrap of this version, and so may know its value. */
  toldHostIds: z.array(z.int()),
  /** Former members that had a wrap of this version. */
  exposedBy: z.array(nameSchema).max(EXPOSED_BY_MAX),
});
export type Secret = z.infer<typeof secretSchema>;

/** Whether any host gets the secret as a file. */
export function isDelivered({ hosts }: Pick<Secret, 'hosts'>): boolean {
  return hosts === 'all' || hosts.length > 0;
}

/** Whether a host gets the secret as a file. An agent never gets the key or the login of a backup target that way. */
export function isForHost(
  { hosts, keyOf }: Pick<Secret, 'hosts' | 'keyOf'>,
  { name, settings }: { readonly name: string; readonly settings: { readonly role: string } },
): boolean {
  if (keyOf !== undefined && settings.role === 'agent') return false;
  return hosts === 'all' || hosts.includes(name);
}
