/**
 * Commands about secrets. None of them contains a plain value or a private key. A secret's value is encrypted with a
 * data key (`sealed`). A "wrap" is that data key, encrypted for one reader's public key (its "recipient").
 */
import { z } from 'zod';
import { carriedNameSchema, readingFields } from '../../model/secret/carried.ts';
import {
  onNewVersionSchema,
  recipientSchema,
  sealedSchema,
  sealKeysSchema,
  secretHostsSchema,
  targetSecretNameSchema,
  wrapSchema,
} from '../../model/secret/secret.ts';
import { since } from '../../model/since.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId } from '../command-fields.ts';

/** Maximum number of new wraps of one secret in one command. */
export const WRAPS_PER_COMMAND = 64;
/** Maximum number of secrets in one `secretWrap`. */
export const SECRETS_PER_COMMAND = 16;

const name = vmNameSchema;
const wraps = z.array(wrapSchema).max(WRAPS_PER_COMMAND);
/**
 * The secret's `changedIndex`, the index of its last change by a user, as the proposing host saw it; 0 if it saw no
 * secret.
 */
const baseIndex = z.int().min(0);

/** A new secret of a backup target. */
export const targetSecretSchema = z.strictObject({ name: targetSecretNameSchema, sealed: sealedSchema, wraps });
export type NewTargetSecret = z.infer<typeof targetSecretSchema>;

const anyName = z.union([name, since(9, 'refuse', targetSecretNameSchema), since(9, 'refuse', carriedNameSchema)]);

/**
 * Commands about secrets. `draft` holds what the proposing host has prepared for the request, and differs between its
 * retries.
 */
export const SECRET_COMMANDS = [
  /**
   * Sets a secret. Without `draft.value`, the value stays the same. With `rotate`, it must replace a different,
   * existing value. `follow` says whether its VMs restart for a new version.
   */
  z.strictObject({
    type: z.literal('secretSet'),
    name,
    follow: onNewVersionSchema.optional(),
    rotate: z.boolean(),
    /** The user may not deliver secrets to hosts. */
    byMember: since(9, 'omit', z.literal(true).optional()),
    draft: z.strictObject({ baseIndex, value: z.strictObject({ sealed: sealedSchema, wraps }).optional() }),
  }),
  z.strictObject({ type: z.literal('secretDelete'), name, draft: z.strictObject({ baseIndex }) }),
  // Chooses the hosts that get the secret as a file.
  z.strictObject({ type: z.literal('secretDeliver'), name, hosts: secretHostsSchema }),
  /** Adds the wraps that are still wanted, and drops all that are not. */
  z.strictObject({
    type: z.literal('secretWrap'),
    secrets: z.array(z.strictObject({ name: anyName, valueIndex: z.int(), wraps })).max(SECRETS_PER_COMMAND),
  }),
  // Sets the public half of the recovery key, which can open the secrets. An existing one is replaced only with
  // `replace`.
  z.strictObject({ type: z.literal('secretRecovery'), recipient: recipientSchema, replace: z.boolean() }),
  /**
   * A host has read the sources of a VM with `carrySecrets`. `baseIndex` is the index of the last reading, or 0. Without
   * `value`, the copy stays.
   */
  z.strictObject({
    type: z.literal('secretCarry'),
    name,
    uid: z.string().max(128),
    baseIndex,
    ...readingFields,
    value: z.strictObject({ sealed: sealedSchema, wraps }).optional(),
  }),
  // A host reports the public halves of its seal keys, newest first.
  z.strictObject({ type: z.literal('hostSealKeys'), hostId, sealKeys: sealKeysSchema }),
] as const;

type AnySecretCommand = z.infer<(typeof SECRET_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type SecretCommand<T extends AnySecretCommand['type'] = AnySecretCommand['type']> = Extract<
  AnySecretCommand,
  { type: T }
>;
