/** The content of a target's secret: its key, its login, and its former keys. */
import { isUtf8 } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { TARGET_PARTS, type TargetPart, targetPartSchema } from '@n3x/core/model/backup/backup-target';
import { SECRET_BYTES_MAX } from '@n3x/core/model/secret/secret-limits';
import { z } from 'zod';

/** Maximum number of former keys that a target remembers. */
export const FORMER_KEYS_MAX = 16;

/** The content of a target's files. */
export type TargetValues = Partial<Record<TargetPart, Buffer>>;

export interface StoredKeys {
  readonly repository: string;
  readonly values: TargetValues;
  /** Newest first. They open the secrets in the states that were stored in their time. */
  readonly former: readonly Buffer[];
}

const bytes = z.base64().transform((text) => Buffer.from(text, 'base64'));
const storedSchema = z.object({
  repository: z.string(),
  values: z.partialRecord(targetPartSchema, bytes),
  former: z.array(bytes),
});

/** Throws `N3X_INVALID` if the keys do not fit into a secret. */
export function encodeKeys({ repository, values, former }: StoredKeys): Buffer {
  const texts = Object.fromEntries(TARGET_PARTS.map((part) => [part, values[part]?.toString('base64')]));
  const json = JSON.stringify({ repository, values: texts, former: former.map((key) => key.toString('base64')) });
  if (json.length <= SECRET_BYTES_MAX) return Buffer.from(json);
  const message =
    'the key and the login of a target have room for 47 KiB together: name a large file with its --…-file flag';
  throw new N3xError('N3X_INVALID', message);
}

/** Throws `N3X_CORRUPT`. */
export function decodeKeys(value: Buffer): StoredKeys {
  const stored = storedSchema.safeParse(parseJson(value.toString())).data;
  if (stored === undefined) throw new N3xError('N3X_CORRUPT', 'the stored keys of a backup target are damaged');
  return stored;
}

/** The content of a file as UTF-8, if it begins with a byte order mark. Editors and PowerShell write those. */
function withoutByteOrderMark(file: Buffer): Buffer {
  const start = file.toString('hex', 0, 3);
  if (start === 'efbbbf') return file.subarray(3);
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[start.slice(0, 4)];
  return encoding === undefined ? file : Buffer.from(new TextDecoder(encoding).decode(file));
}

/** The password that restic reads from a file. The key for the secrets follows from it, so it must be the same. */
export function trimmedKey(file: Buffer): Buffer {
  const key = withoutByteOrderMark(file);
  if (isUtf8(key)) return Buffer.from(key.toString().replace(/^\p{White_Space}+|\p{White_Space}+$/gu, ''));
  return Buffer.from(key.toString('latin1').replace(/^[\t-\r ]+|[\t-\r ]+$/g, ''), 'latin1');
}

export function randomKey(): Buffer {
  return Buffer.from(randomBytes(32).toString('hex'));
}
