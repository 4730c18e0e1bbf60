/** Finds an image's checksum in a vendor's list, such as SHA256SUMS. Signatures of the lists are not checked. */
import { basename } from 'node:path';
import querystring from 'node:querystring';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { bodyOf, downloadFailed, get, type RequestLimits, wrongStatus } from './http-get.ts';
import { printable } from './refusals.ts';

const LIST_BYTES_MAX = 2 ** 20;
/** The two formats of a line: `<hex>  <file>`, and `SHA256 (<file>) = <hex>`. */
const GNU = /^(?<hex>[\da-f]{64}|[\da-f]{128})[ \t][ *]?(?<file>.+)$/i;
const BSD = /^SHA(?:2-)?(?:256|512) ?\((?<file>.+)\) ?= ?(?<hex>[\da-f]{64}|[\da-f]{128})$/i;

/** A checksum, in lower case. */
export interface Sum {
  readonly algorithm: 'sha256' | 'sha512';
  readonly hex: string;
}

/**
 * Finds the checksum of the file whose URL has the path `path`. A line matches if the path ends with its file name,
 * which may include folders. The longest match wins.
 */
export function findSum(list: string, path: string): Sum | undefined {
  let best = { file: '', hex: '' };
  for (const line of list.split(/[\r\n]/)) {
    const { hex = '', file: named = '' } = (GNU.exec(line.trim()) ?? BSD.exec(line.trim()))?.groups ?? {};
    const file = named.replace(/^\.\//, '');
    if (file.length > best.file.length && path.endsWith(`/${file}`)) best = { file, hex: hex.toLowerCase() };
  }
  return best.hex === '' ? undefined : { algorithm: best.hex.length === 64 ? 'sha256' : 'sha512', hex: best.hex };
}

/** Fetches a list, and finds the checksum of `file` in it. */
export async function fetchSum(list: URL, file: URL, limits: RequestLimits): Promise<Sum> {
  const answer = await get(list, {}, limits);
  const badList = (what: string) =>
    downloadFailed(`the list of checksums on ${list.host} ${what}: add the image by URL and SHA-256`, false);
  try {
    if (answer.response.statusCode !== 200) throw wrongStatus(answer, 'the list of checksums');
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of bodyOf(answer, limits)) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > LIST_BYTES_MAX) throw badList('is too long');
    }
    const path = querystring.unescape(file.pathname);
    const sum = findSum(decodeLoosely(Buffer.concat(chunks)), path);
    if (sum === undefined) throw badList(`has no line for ${printable(basename(path))}`);
    return sum;
  } finally {
    answer.response.destroy();
  }
}
