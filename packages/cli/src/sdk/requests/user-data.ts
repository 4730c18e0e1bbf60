import { resolve } from 'node:path';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { USER_DATA_MAX } from '@n3x/core/model/vm/boot-limits';
import { reasonOf } from '../errors/file-error.ts';
import { UsageError } from '../errors/usage-error.ts';
import type { PathBase } from './flake-reference.ts';
import { decodeInput, readStart } from './small-file.ts';

/** Reads the file of `--user-data`, which may be a pipe. Throws `UsageError`. */
export function readUserData(flag: string, file: string, { cwd, withoutFiles }: PathBase): string {
  // When the flags come from a flake, `file` already holds the content.
  if (withoutFiles) return file;
  let bytes: Buffer;
  try {
    bytes = readStart(file === '-' ? 0 : resolve(cwd, file), USER_DATA_MAX + 1);
  } catch (error) {
    throw new UsageError(`${flag}: cannot read ${withoutSecrets(file)}: ${reasonOf(error)}`);
  }
  if (bytes.length > USER_DATA_MAX)
    throw new UsageError(`${flag}: ${file} is larger than 64 KiB: let it #include the rest`);
  // These two bytes begin a gzip file.
  if (bytes[0] === 0x1f && bytes[1] === 0x8b)
    throw new UsageError(`${flag}: ${file} is packed: run gunzip on it first`);
  const text = decodeInput(`${flag}: ${file}`, bytes);
  if (text.trim() === '') throw new UsageError(`${flag}: ${file} is empty`);
  return text;
}
