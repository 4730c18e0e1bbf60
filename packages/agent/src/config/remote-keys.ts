/** Schemas for the values in `[api]` that configure the remote API. */
import { isIP } from 'node:net';
import { withoutSecrets } from '@n3x/core/base/url-secrets';
import { z } from 'zod';

/** A DNS name in lower case: at most 253 characters, in labels of at most 63, and not only digits and dots. */
const DNS_NAME =
  /^(?=.{1,253}$)(?![\d.]+$)[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$/;

/** Whether a certificate can hold this DNS name, in lower case, or IP address. */
export function isCertifiable(name: string): boolean {
  return DNS_NAME.test(name) || (isIP(name) !== 0 && !name.includes('%'));
}

/** The name or address in a valid URL, without brackets. */
export function nameInUrl(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, '');
}

/**
 * Returns a schema for a string that `read` converts. If `read` returns null, the error says that the string "is not
 * `expected`".
 */
function parsedString<T>(read: (text: string) => T | null, expected: string) {
  return z.string().transform((text, context) => {
    const value = read(text);
    if (value !== null) return value;
    context.issues.push({
      code: 'custom',
      message: `${JSON.stringify(withoutSecrets(text).slice(0, 100))} is not ${expected}`,
      input: text,
    });
    return z.NEVER;
  });
}

/** An entry of `api.names`. */
export const apiName = parsedString(
  (text) => (isCertifiable(text.toLowerCase()) ? text.toLowerCase() : null),
  'a DNS name or an IP address: write for example "n1.example.org", without port or wildcard',
);

/** An entry of `api.urls`. */
export const apiUrl = parsedString((text) => {
  const url = URL.parse(text);
  const isBare = url?.protocol === 'https:' && url.href === `${url.origin}/`;
  return isBare && isCertifiable(nameInUrl(text)) ? url.origin : null;
}, 'an https URL without a path: write for example "https://n3x.example.org:7443"');

/** A range of IP addresses. */
export interface AddressRange {
  readonly address: string;
  /** Length of the prefix. */
  readonly bits: number;
}

/** An entry of `api.trusted_proxies`. */
export const proxyRange = parsedString((text): AddressRange | null => {
  const [, address = '', digits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const maxBits = isIP(address) === 4 ? 32 : 128;
  const bits = Number(digits ?? maxBits);
  return isIP(address) !== 0 && bits >= 1 && bits <= maxBits ? { address, bits } : null;
}, 'the address or range of a proxy: write for example "192.0.2.7" or "192.0.2.0/28"');
