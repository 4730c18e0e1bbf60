/** Turns what was gathered into the files of a support bundle. */

import { readFile } from 'node:fs/promises';
import { addEnvironment, allowedFields, mapStrings } from '@n3x/core/api/support-fields';
import { Redactor } from '@n3x/core/base/redaction';
import { contextsPath } from '../../contexts/file.ts';
import { StandIns } from '../../output/stand-ins.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { ownVersion } from '../general/version.ts';
import type { Gathered } from './gather.ts';

/**
 * Maximum total size in bytes of the files before compression. The rest of the 50 MB limit is reserved for the
 * manifest.
 */
const BYTES_MAX = 48_000_000;
/** Maximum number of bytes that the archive adds to a file. */
const FILE_OVERHEAD_BYTES = 2048;

/** The table of contents. */
export interface Manifest {
  readonly format: 1;
  readonly madeAtMs: number;
  readonly n3xctl: string;
  readonly anonymous: boolean;
  readonly files: readonly { readonly path: string; readonly bytes: number }[];
  readonly missing: Gathered['missing'];
}

/**
 * Returns a redactor that knows the secrets of the environment, of the saved contexts, and those that the hosts
 * reported. Each of the `parts` is one host's contribution.
 */
async function redactorOf({ parts }: Gathered, env: Terminal['env']): Promise<Redactor> {
  const redactor = new Redactor(parts.flatMap(({ names }) => Object.values(names).flat()));
  addEnvironment(redactor, env);
  // Search the raw text, which also works for a damaged file. If the file is unreadable, this user has no stored keys.
  const contexts = await readFile(contextsPath(env) ?? '', 'utf8').catch(() => '');
  for (const [key, secret = ''] of `${contexts} ${env.N3X_TOKEN}`.matchAll(/n3xk_[0-9a-f]{16}_([0-9a-f]{64})\w*/g)) {
    for (const text of [key, secret]) redactor.addSecret(text);
  }
  for (const text of new Set(parts.flatMap(({ exposed }) => exposed))) redactor.addSecret(text);
  return redactor;
}

function bytesOf(content: unknown): Buffer {
  return Buffer.from(typeof content === 'string' ? content : `${JSON.stringify(content, null, 1)}\n`);
}

/**
 * Redacts the gathered data, anonymises it on request, and drops files beyond the size limit. Returns the manifest, and
 * the files by path with `manifest.json` first.
 */
export async function makeBundle(
  gathered: Gathered,
  env: Terminal['env'],
  anonymous: boolean,
  bytesMax = BYTES_MAX,
): Promise<{ manifest: Manifest; files: Map<string, Buffer> }> {
  const { lists, parts } = gathered;
  const redactor = await redactorOf(gathered, env);
  const redacted = [
    ...[...lists].map(([name, list]) => ({
      host: undefined,
      vm: undefined,
      name,
      content: allowedFields(list, redactor),
    })),
    ...parts.flatMap(({ host, files }) => files.map((file) => ({ ...file, host }))),
  ].map((file) => ({ ...file, content: mapStrings(file.content, (text) => redactor.clean(text)) }));
  // Stand-ins are the placeholders for names in an anonymous bundle. They must learn all names before any is replaced.
  const standIns = anonymous ? new StandIns() : undefined;
  for (const [kind, names] of parts.flatMap((part) => Object.entries(part.names)))
    for (const name of names) standIns?.add(kind, name);
  for (const { content } of redacted) standIns?.learn(content);
  const sanitise = (text: string) => standIns?.text(redactor.clean(text)) ?? redactor.clean(text);
  const missingOnHosts = parts.flatMap(({ host, missing }) =>
    missing.map(({ what, why }) => ({ what: `host ${host}: ${what}`, why })),
  );
  const missing = [...gathered.missing, ...missingOnHosts].map(({ what, why }) => ({
    what: sanitise(what).slice(0, 256),
    why: sanitise(why).slice(0, 256),
  }));
  const files = new Map<string, Buffer>();
  for (const { host, vm, name, content } of redacted) {
    const folder = [
      ...(host === undefined ? ['cluster'] : ['hosts', sanitise(host)]),
      ...(vm === undefined ? [] : ['vms', sanitise(vm)]),
    ];
    files.set(`${folder.join('/')}/${name}`, bytesOf(standIns?.value(content) ?? content));
  }
  // The cluster's lists have priority, and then small files.
  const rank = ([path, bytes]: [string, Buffer]) => bytes.length + (path.startsWith('cluster/') ? 0 : bytesMax);
  let bytesLeft = bytesMax;
  for (const [path, { length }] of [...files].sort((a, b) => rank(a) - rank(b))) {
    if (length + FILE_OVERHEAD_BYTES <= bytesLeft) bytesLeft -= length + FILE_OVERHEAD_BYTES;
    else {
      files.delete(path);
      missing.push({ what: path, why: 'the bundle would be larger than 50 MB' });
    }
  }
  const listed = [...files].map(([path, { length }]) => ({ path, bytes: length }));
  const manifest: Manifest = {
    format: 1,
    madeAtMs: Date.now(),
    n3xctl: ownVersion(),
    anonymous,
    files: listed,
    missing,
  };
  return { manifest, files: new Map([['manifest.json', bytesOf(manifest)], ...files]) };
}
