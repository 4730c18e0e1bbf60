/**
 * Carried secrets: the files of a host that a guest gets as credentials or in a share, and that n3x takes to its other
 * hosts. All of one VM are sealed in one secret, which users do not see.
 */
import { z } from 'zod';
import { HOST_NEEDS_MAX } from '../vm/revision.ts';
import { PLACES_MAX } from '../volume/data-place.ts';

/** Maximum number of credential files and shares of one VM. */
export const CARRIED_PATHS_MAX = HOST_NEEDS_MAX + PLACES_MAX;
/** Maximum length of the text about those that are not carried. */
export const CARRIED_MESSAGE_MAX = 512;

const PREFIX = '_carried.';

/** No project can be called `_carried`, so no VM, grant or route for secrets can name such a secret. */
export const carriedNameSchema = z.string().regex(/^_carried\..{1,128}$/);

/** The name of the secret with a VM's files. */
export function carriedName({ uid }: { readonly uid: string }): string {
  return `${PREFIX}${uid}`;
}

/** Whether a secret has the files of a VM. */
export function isCarriedName(name: string): boolean {
  return name.startsWith(PREFIX);
}

const path = z.string().max(4096);

/** A credential file, or the source of a share. */
export const secretSourceSchema = z.strictObject({ type: z.enum(['file', 'share']), path });
export type SecretSource = z.infer<typeof secretSourceSchema>;

/** What a host has found when it read a VM's sources. */
export const readingFields = {
  hostId: z.int().min(1),
  /** The sources that it has tried. */
  asked: z.array(secretSourceSchema).max(CARRIED_PATHS_MAX),
  /** Those that the secret has. One that could not be read keeps its last copy. */
  paths: z.array(path).max(CARRIED_PATHS_MAX),
  /** The host's last deploy before it read them. */
  deployId: z.string().max(128).optional(),
  /** Why a source could not be read. */
  message: z.string().max(CARRIED_MESSAGE_MAX).optional(),
};

/** The last reading, with its log index. */
export const carriedSchema = z.strictObject({ ...readingFields, index: z.int() });
