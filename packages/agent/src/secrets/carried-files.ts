/** Reads the credential files and shares of a VM with `carrySecrets`, and packs them into the value of one secret. */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { CARRIED_MESSAGE_MAX, type SecretSource } from '@n3x/core/model/secret/carried';
import { SECRET_BYTES_MAX } from '@n3x/core/model/secret/secret-limits';
import type { ReadOrder, SourcesRead } from '@n3x/core/ports/secrets';
import { z } from 'zod';
import { exec } from '../base/exec.ts';
import { errorCode, isMissing } from '../base/files.ts';
import { isInMemory } from '../base/in-memory.ts';
import { findOwner } from '../base/owner.ts';
import { seal, wrapAll } from './cipher.ts';
import { isEmpty, readTree, TREE_BYTES_MAX, TreeProblem, treeSchema } from './file-tree.ts';
import type { SourceWatch } from './source-watch.ts';

const UNPACKED_BYTES_MAX = 4 * TREE_BYTES_MAX;
const SYSTEMCTL_TIMEOUT_MS = 30_000;

const carriedFileSchema = z.object({
  path: z.string(),
  /** Whether the source is in memory. Writes to it do not last on its own host either. */
  isTransient: z.boolean(),
  /** The ids of `microvm` and `kvm` on the host that has read it. Other hosts may have other ones. */
  vmUser: z.object({ uid: z.int(), gid: z.int() }).optional(),
  tree: treeSchema,
});
/** The copy of one source. */
export type CarriedFile = z.infer<typeof carriedFileSchema>;

function pack(files: readonly CarriedFile[]): Buffer {
  return deflateRawSync(JSON.stringify(files));
}

/** The files in the value of a secret. Throws `N3X_CORRUPT`. */
export function unpack(value: Buffer): CarriedFile[] {
  try {
    const text = inflateRawSync(value, { maxOutputLength: UNPACKED_BYTES_MAX }).toString();
    return z.array(carriedFileSchema).parse(parseJson(text));
  } catch {
    // The error of a parser may quote the value.
    throw new N3xError('N3X_CORRUPT', 'its carried secrets are damaged: turn --carry-secrets off and on');
  }
}

/** The unit and the name of a credential that systemd provides at this path. */
export function unitCredential(path: string): { unit: string; id: string } | undefined {
  const [, unit, id] = /^\/run\/credentials\/([^/]+\.service)\/([^/]+)$/.exec(path) ?? [];
  return unit === undefined || id === undefined ? undefined : { unit, id };
}

/** The file that the text of a unit loads as a credential; systemd.exec(5). A later line replaces an earlier one. */
export function loadedFrom(unitText: string, { unit, id }: { unit: string; id: string }): string | undefined {
  const instance = /@(.*)\.service$/.exec(unit)?.[1] ?? '';
  let source: string | undefined;
  // n3x's own drop-in names the copy.
  const files = unitText.split(/^(?=# \/)/m).filter((file) => !/^# \S*-n3x-secrets\.conf$/m.test(file));
  for (const [, value = ''] of files.join('').matchAll(/^\s*LoadCredential\s*=(.*)$/gm)) {
    const line = value.trim().replaceAll('%i', instance);
    if (line === '') source = undefined;
    else if (line.startsWith(`${id}:/`)) source = line.slice(id.length + 1);
  }
  return source;
}

/** Where a source is while its guest does not run. A credential that systemd decrypts is only at its own path. */
export async function originOf(path: string): Promise<string> {
  const credential = unitCredential(path);
  if (credential === undefined) return path;
  const { stdout } = await exec(['systemctl', 'cat', '--', credential.unit], { timeoutMs: SYSTEMCTL_TIMEOUT_MS });
  return loadedFrom(stdout, credential) ?? path;
}

async function readSource({ type, path }: SecretSource, watch: SourceWatch): Promise<CarriedFile> {
  const origin = await originOf(path);
  await watch.addPath(origin);
  const tree = await readTree(origin, (folder) => watch.addFolder(folder));
  const wanted = type === 'file' ? 'file' : 'folder';
  if (tree.type !== wanted) throw new TreeProblem(`is no ${wanted}: put one there`);
  const vmUser = type === 'file' ? await findOwner() : undefined;
  return { path, isTransient: await isInMemory(origin), ...(vmUser && { vmUser }), tree };
}

function whyUnread(error: unknown): string {
  if (error instanceof TreeProblem) return error.message;
  if (isMissing(error)) return 'is missing: put it there, or take it out of the guest';
  // The system's own text has a path below /proc.
  return `cannot be read (${errorCode(error) ?? describeError(error)}): let n3xd read it`;
}

function fits(files: readonly CarriedFile[]): boolean {
  return JSON.stringify(files).length <= UNPACKED_BYTES_MAX && pack(files).length <= SECRET_BYTES_MAX;
}

/**
 * Reads the sources of an order, and seals them if they differ from `previous`, the value of the last copy. `watch` then
 * reports their next change. A source that cannot be read keeps its last copy.
 */
export async function readSources(
  order: ReadOrder,
  previous: Buffer | undefined,
  watch: SourceWatch,
): Promise<SourcesRead> {
  const before = previous === undefined ? [] : unpack(previous);
  const files = new Map(
    before.filter((one) => order.sources.some(({ path }) => path === one.path)).map((one) => [one.path, one]),
  );
  const sorted = (all: Iterable<CarriedFile>) => [...all].sort((a, b) => (a.path < b.path ? -1 : 1));
  let message: string | undefined;
  watch.clear();
  for (const source of order.sources) {
    const last = files.get(source.path);
    try {
      const file = await readSource(source, watch);
      if (isEmpty(file.tree)) watch.retry();
      if (isEmpty(file.tree) && last !== undefined && !isEmpty(last.tree))
        throw new TreeProblem('is empty: put its content back, or take it out of the guest');
      if (!fits(sorted(new Map(files).set(file.path, file).values())))
        throw new TreeProblem(
          `does not fit into the ${SECRET_BYTES_MAX / 1024} KiB that a VM's compressed secrets may have: share only this guest's secrets`,
        );
      files.set(file.path, file);
    } catch (error) {
      watch.retry();
      message ??= `${source.path} ${whyUnread(error)}${last ? '. Its last copy stays' : ''}`.slice(
        -CARRIED_MESSAGE_MAX,
      );
    }
  }
  const all = sorted(files.values());
  const paths = all.map(({ path }) => path);
  const isSame = !order.isForced && JSON.stringify(all) === JSON.stringify(before);
  if (all.length === 0 || isSame) return { paths, message };
  const { sealed, dataKey } = seal(order.clusterId, order.name, order.version, pack(all));
  return { paths, message, value: { sealed, wraps: await wrapAll(dataKey, order.readers) } };
}
