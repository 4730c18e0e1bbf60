/** Parses the probes of a VM, such as `tcp:22` or `command:PROGRAM`. */
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import type { VmSpecInput } from '@n3x/core/model/vm/vm';
import { UsageError } from '../errors/usage-error.ts';
import { PROBE_FORMS } from './choices.ts';
import { parsePort } from './network.ts';

/** A probe as the API takes it. */
export type ProbeInput = NonNullable<VmSpecInput['readiness']>;

/**
 * Splits a command into its arguments, at whitespace. A JSON array allows arguments with spaces or quotes. Throws
 * `UsageError`.
 */
export function parseWords(flag: string, text: string): string[] {
  const usageError = (why: string) =>
    new UsageError(
      `${flag}: ${why}`,
      'separate words with spaces; for a word with spaces or quotes use a JSON array: command:["PROGRAM","ARGUMENT"]',
    );
  if (!text.startsWith('[')) {
    if (/["'\\]/.test(text)) throw usageError(`"${text}" has quotes, but no shell runs the command`);
    return text.split(/\s+/).filter((word) => word !== '');
  }
  let words: unknown;
  try {
    words = JSON.parse(text);
  } catch (error) {
    throw usageError(`"${text}" is not JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
  if (!Array.isArray(words) || !words.every((word) => typeof word === 'string')) {
    throw usageError(`"${text}" is not an array of strings`);
  }
  return words;
}

/** Reads a probe. Throws `UsageError`; `flag` is named in it. */
export function parseProbe(flag: string, text: string): ProbeInput {
  if (text === 'process' || text === 'notify' || text === 'agent') return { type: text };
  const colon = text.indexOf(':');
  const type = text.slice(0, Math.max(0, colon));
  const rest = text.slice(colon + 1);
  if (type === 'console' && rest !== '') {
    try {
      new RegExp(rest, 'u');
    } catch (error) {
      throw new UsageError(`${flag}: ${error instanceof Error ? error.message : String(error)}`);
    }
    return { type, pattern: rest };
  }
  if (type === 'tcp') return { type, port: parsePort(flag, rest) };
  if (type === 'http' && !rest.startsWith('//')) {
    const slash = rest.indexOf('/');
    if (slash === -1) return { type, port: parsePort(flag, rest) };
    return { type, port: parsePort(flag, rest.slice(0, slash)), path: rest.slice(slash) };
  }
  if (type === 'command' && rest.trim() !== '') return { type, argv: parseWords(flag, rest.trim()) };
  throw new UsageError(`${flag}: "${withoutSecrets(text)}" is not one of ${PROBE_FORMS}`);
}
