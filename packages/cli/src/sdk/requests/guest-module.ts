/** Parses `--module`, which adds a NixOS module to a generated NixOS VM. */
import { basename, resolve } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { decodeText } from '@n3x/core/base/text-file';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import type { GuestModule } from '@n3x/core/model/vm/vm';
import { UsageError } from '../errors/usage-error.ts';
import { type PathBase, parseFlake } from './flake-reference.ts';
import { readSmallFile } from './small-file.ts';

const MODULE_LENGTH_MAX = 65_536;

/** Reads `FLAKE#ATTRIBUTE`, or the file at a path. Throws `UsageError`. */
export function parseModule(text: string, base: PathBase): GuestModule {
  if (text.includes('#')) {
    const { ref, attribute } = parseFlake('--module', text, base);
    if (attribute === undefined)
      throw new UsageError(`--module: "${withoutSecrets(text)}" has no attribute after the #`);
    return { kind: 'flake', ref, attribute };
  }
  if (base.withoutFiles || text.includes('://'))
    throw new UsageError('--module: a flake needs its attribute: write FLAKE#ATTRIBUTE');
  const path = resolve(base.cwd, text);
  let content: string;
  try {
    content = decodeText(readSmallFile(path));
  } catch (error) {
    throw new UsageError(
      `--module: cannot read ${path}: ${describeError(error)}`,
      'a module is a local file, or FLAKE#ATTRIBUTE',
    );
  }
  if (content.trim() === '') throw new UsageError(`--module: ${path} is empty`);
  if (content.length > MODULE_LENGTH_MAX) {
    throw new UsageError(`--module: ${path} is longer than ${MODULE_LENGTH_MAX} characters; put it into a flake`);
  }
  return { kind: 'text', name: basename(path), text: content };
}
