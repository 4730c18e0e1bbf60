/**
 * Commands about secrets. None of them contains a plain value or a private key. A "wrap" is the data key of a secret,
 * encrypted for one reader.
 */
import { z } from 'zod';
import {
  followSchema,
  recipientSchema,
  sealedSchema,
  sealKeysSchema,
  secretHostsSchema,
  wrapSchema,
} from '../../model/secret/secret.ts';
import { vmNameSchema } from '../../model/vm/vm-name.ts';
import { hostId } from '../command-fields.ts';

/** Maximum number of new wraps of one secret in one command. */
export const WRAPS_PER_COMMAND = 64;
/** Maximum number of secrets in one `secretWrap`. */
export const SECRETS_PER_COMMAND = 16;

const name = vmNameSchema;
const wraps = z.array(wrapSchema).max(WRAPS_PER_COMMAND);
/** The `changedIndex` of the secret that the proposing host saw; 0 if it saw none. */
const baseIndex = z.int().min(0);

/**
 * Commands about secrets. `draft` holds what the proposing host has prepared for the request, and differs between its
 * retries.
 */
export const SECRET_COMMANDS = [
  /**
   * Sets a secret. Without `draft.value`, the value stays the same. With `rotate`, it must replace a different,
   * existing value.
   */
  z.strictObject({
    type: z.literal('secretSet'),
    name,
    follow: followSchema.optional(),
    rotate: z.boolean(),
    draft: z.strictObject({ baseIndex, value: z.strictObject({ sealed: sealedSchema, wraps }).optional() }),
  }),
  z.strictObject({ type: z.literal('secretDelete'), name, draft: z.strictObject({ baseIndex }) }),
  z.strictObject({ type: z.literal('secretDeliver'), name, hosts: secretHostsSchema }),
  /** Adds the wraps that are still wanted, and drops all that are not. */
  z.strictObject({
    type: z.literal('secretWrap'),
    secrets: z.array(z.strictObject({ name, valueIndex: z.int(), wraps })).max(SECRETS_PER_COMMAND),
  }),
  z.strictObject({ type: z.literal('secretRecovery'), recipient: recipientSchema, replace: z.boolean() }),
  z.strictObject({ type: z.literal('hostSealKeys'), hostId, sealKeys: sealKeysSchema }),
] as const;

type Any = z.infer<(typeof SECRET_COMMANDS)[number]>;
/** Any of these commands, or the one with the given type. */
export type SecretCommand<T extends Any['type'] = Any['type']> = Extract<Any, { type: T }>;
