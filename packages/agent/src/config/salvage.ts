/** Reads what is usable of a broken configuration file, for diagnosis. A daemon never runs with the result. */

import { hostname } from 'node:os';
import { assert } from '@n3x/core/base/assert';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { readFile } from '../base/disk.ts';
import { checkConfig, type LoadedConfig, readConfig } from './load.ts';

/**
 * Drops invalid lines from the file until the rest is valid, and returns that configuration with the dropped lines.
 * Without a readable file, it returns the defaults.
 */
export async function salvageConfig(file: string): Promise<LoadedConfig & { readonly dropped: readonly string[] }> {
  const origin = { file, base: process.cwd(), hostname: hostname() };
  let result = await checkConfig(file);
  const lines = result.ok || result.line === undefined ? [] : decodeLoosely(await readFile(file)).split('\n');
  const dropped: string[] = [];
  // Each round drops the line of the first problem. After 64 lines it gives up, and uses the defaults.
  while (!result.ok && lines.length > 0 && dropped.length < 64) {
    dropped.push(...lines.splice(Math.min(result.line ?? 1, lines.length) - 1, 1));
    result = readConfig(lines.join('\n'), origin);
  }
  if (result.ok) return { ...result.loaded, dropped };
  const defaults = readConfig('', origin);
  assert(defaults.ok, 'the defaults are valid');
  return { ...defaults.loaded, dropped: [...dropped, ...lines] };
}
