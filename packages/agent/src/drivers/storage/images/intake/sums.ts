/** Vendors' lists of checksums, such as SHA256SUMS. Their signatures are not checked. */
import { basename } from 'node:path';
import querystring from 'node:querystring';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { bodyOf, downloadFailed, get, type RequestLimits, wrongStatus } from './http-get.ts';
import { printable } from './refusals.ts';

const LIST_BYTES_MAX = 2 ** 20;
const GNU = /^(?<hex>[\da-f]{64}|[\da-f]{128})[ \t][ *]?(?<file>.+)$/i;
const BSD = /^SHA(?:2-)?(?:256|512) ?\((?<file>.+)\) ?= ?(?<hex>[\da-f]{64}|[\da-f]{128})$/i;

/** A checksum, in lower case. */
export interface Sum {
  readonly algorithm: 'sha256' | 'sha512';
  readonly hex: string;
}

/** The checksum of the file at `path` on its server. Lines may name folders too: the longest match wins. */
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
export async function fetchSum(list: URL, file: URL, patience: RequestLimits): Promise<Sum> {
  const answer = await get(list, {}, patience);
  const wrong = (what: string) =>
    downloadFailed(`the list of checksums on ${list.host} ${what}: add the image by URL and SHA-256`, false);
  try {
    if (answer.response.statusCode !== 200) throw wrongStatus(answer, 'the list of checksums');
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of bodyOf(answer, patience)) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > LIST_BYTES_MAX) throw wrong('is too long');
    }
    const path = querystring.unescape(file.pathname);
    const sum = findSum(decodeLoosely(Buffer.concat(chunks)), path);
    if (sum === undefined) throw wrong(`has no line for ${printable(basename(path))}`);
    return sum;
  } finally {
    answer.response.destroy();
  }
}
