/**
 * Checks the settings for reaching a remote cluster: URLs, pins (hashes of the hosts' public keys), API keys and CA
 * files. Each parser takes the name of the flag or variable that it reads, for its error message.
 */
import { parseKey } from '@n3x/core/api/key-text';
import { describeError } from '@n3x/core/base/errors';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { UsageError } from '../errors/usage-error.ts';
import { readSmallFile } from './small-file.ts';

/** Strict enough that no part can become an option of ssh, or be interpreted by the shell on the host. */
const SSH_URL = /^ssh:\/\/(\w[\w.-]*@)?(\w[\w.-]*|\[[\da-fA-F:.]+\])(:\d+)?(\/[\w.-]+)*$/;
const HTTPS_URL = /^https:\/\/[^/@?#\s\p{Cc}]+(\/[^?#\s\p{Cc}]*)?$/u;

/** Whether the text is a URL of the remote API. */
export function isHttpsUrl(text: string): boolean {
  return HTTPS_URL.test(text) && URL.canParse(text);
}

/** Whether the text is a URL for ssh. */
export function isSshUrl(text: string): boolean {
  return SSH_URL.test(text) && URL.canParse(text);
}

/** Whether the text is a SHA-256 in base64. */
export function isPin(text: string): boolean {
  return /^[A-Za-z0-9+/]{43}=$/.test(text);
}

/** Reads a URL, and drops its last slash. Throws `UsageError`. */
export function parseUrl(origin: string, text: string): string {
  const url = text.trim().replace(/\/$/, '');
  if (isHttpsUrl(url) || isSshUrl(url)) return url;
  if (url.startsWith('http:'))
    throw new UsageError(`${origin}: http:// would send your key in the clear: use https://`);
  throw new UsageError(`${origin}: write https://HOST:PORT[/PATH] or ssh://[USER@]HOST[:PORT]`);
}

/** Reads pins with commas between them, or in the form that curl takes. Throws `UsageError`. */
export function parsePins(origin: string, text: string): string[] {
  const pins = text.split(/[,;]/).map((one) => one.trim().replace(/^sha256\/\//, ''));
  if (pins.every(isPin)) return pins;
  throw new UsageError(`${origin}: a pin has 44 characters and ends with =: "n3xctl whoami" on a host shows the pins`);
}

/** Reads a key. Throws `UsageError`. */
export function parseKeyText(origin: string, text: string): string {
  const key = text.trim();
  if (parseKey(key) !== undefined) return key;
  if (key.startsWith('n3xl')) throw new UsageError(`${origin}: this is an invitation: use it with "n3xctl login"`);
  if (key.startsWith('n3xk_')) throw new UsageError(`${origin}: the key has a typo or is cut short: paste it whole`);
  throw new UsageError(`${origin}: a key starts with "n3xk_": create one with "n3xctl key create"`);
}

/** The certificates in a file, in PEM. Throws `UsageError`. */
export function readCaFile(path: string): string {
  let text: string;
  try {
    text = decodeLoosely(readSmallFile(path));
  } catch (error) {
    throw new UsageError(`cannot read the CA file ${path}: ${describeError(error)}`);
  }
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text;
  throw new UsageError(`the CA file ${path} has no certificate in PEM: "n3xctl context ca" prints those of the hosts`);
}
