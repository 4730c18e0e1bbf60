/**
 * Copies store paths between hosts: runners of VMs, and sources of flakes that have changed since. The reader asks with
 * one line of JSON and ends its side. The rest of the stream is the answer.
 *
 *     {"path": P}               JSON: the paths of P's closure; empty if P is missing or belongs to no VM of the cluster
 *     {"path": P, "have": [..]} `nix-store --export` of that closure without the paths in "have"
 *
 * A standby host adds `"standbyFor": VM`. The list then has pairs of path and size, and the export is slow and has a
 * low priority.
 */
import { type Duplex, type Readable, Transform, type Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { errorOf } from '@n3x/core/base/nix-output';
import { z } from 'zod';
import { type Exec, exec } from '../base/exec.ts';
import { Pace } from '../base/pace.ts';
import { withCheckedExport } from './checked-export.ts';
import { callNix, type NixOptions, storeProgram } from './nix-calls.ts';

/** Maximum size in bytes of a request or a list of paths. */
const MESSAGE_BYTES_MAX = 4 * 1_048_576;
/** Time limit in ms for a database query of Nix, and for the silence of a peer. */
const TIMEOUT_MS = 30_000;
/** Maximum number of paths on one command line. */
const PATHS_PER_CALL = 2_000;
/**
 * The rate limit that all exports to standby hosts share. It is needed because they use the connections that also carry
 * the log and the leases.
 */
const STANDBY_PACE = new Pace(32);

const storePathSchema = z.string().regex(/^\/nix\/store\/[0-9a-z]{32}-[\w+.?=-]{1,211}$/);
const pathsSchema = z.array(storePathSchema).max(50_000);
const sizesSchema = z.array(z.tuple([storePathSchema, z.int().min(0)])).max(50_000);
const requestSchema = z.strictObject({
  path: storePathSchema,
  have: pathsSchema.optional(),
  standbyFor: z.string().max(256).optional(),
});

/** Store paths with their sizes in bytes. */
export type Closure = ReadonlyMap<string, number>;

/** How to call Nix. */
export interface StoreOptions {
  readonly nix: NixOptions;
  /** Directory to call it in. */
  readonly directory: string;
  /**
   * The directory in which a source from an untrusted peer is buffered until its hash is checked. Default: `directory`.
   */
  readonly spool?: string;
  readonly exec?: Exec;
  /** The VM whose runner is copied in advance. Nix then runs at the lowest priority. */
  readonly standbyFor?: string | undefined;
  /** Time in ms after which a silent peer is given up. Default: 30 s. */
  readonly silenceMs?: number;
  /** Called when a path has not come from a peer. */
  readonly onFailure?: (peer: string, error: unknown) => void;
}

/** A host that may have a path. */
export interface StorePeer {
  readonly name: string;
  /** Set if the host is not trusted. It may then send only a source with this hash. */
  readonly narHash?: string;
  open(): Promise<Duplex>;
}

/** Whether a path can be a runner: any store path except a derivation, which Nix would build. */
export function isRunnerPath(path: string): boolean {
  return storePathSchema.safeParse(path).success && !path.endsWith('.drv');
}

/**
 * Answers one request on a stream. Never rejects: the reader notices when the stream ends early. `mayServe` gets the VM
 * if the reader has named it.
 */
export async function serveStore(
  duplex: Duplex,
  given: StoreOptions & { readonly mayServe: (path: string, vm?: string) => boolean },
): Promise<void> {
  const timer = setTimeout(() => duplex.destroy(), TIMEOUT_MS);
  duplex.on('error', () => duplex.destroy());
  try {
    const { path, have, standbyFor } = requestSchema.parse(JSON.parse(await readBounded(duplex)));
    clearTimeout(timer);
    const options = { ...given, standbyFor };
    const canServe = given.mayServe(path, standbyFor) && (await missingPaths(options, [path])).length === 0;
    const roots = canServe ? [path] : [];
    if (have === undefined) {
      const list = standbyFor === undefined ? await closureOf(options, roots) : [...(await sizesOf(options, roots))];
      duplex.end(JSON.stringify(list));
      return;
    }
    const known = new Set(have);
    const wanted = (await closureOf(options, roots)).filter((one) => !known.has(one));
    const output = standbyFor === undefined ? duplex : paced(duplex);
    if (wanted.length > 0) await callNixStore(options, ['--export', ...wanted], { output });
    output.end();
  } catch {
    duplex.destroy();
  } finally {
    clearTimeout(timer);
  }
}

/** Returns a rate-limited stream into `destination`. It closes when the destination does. */
function paced(destination: Writable): Writable {
  const slow = new Transform({
    transform: (chunk: Uint8Array, _encoding, done) =>
      void STANDBY_PACE.take(chunk.length).then(() => done(null, chunk)),
  });
  pipeline(slow, destination).catch(() => destination.destroy());
  return slow;
}

/**
 * Fetches a store path with its closure from the first peer that has it. Returns that peer's name, or undefined if no
 * peer has the path.
 */
export async function fetchPath(
  path: string,
  peers: readonly StorePeer[],
  options: StoreOptions,
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const peer of peers) {
    signal.throwIfAborted();
    if (await fetchFrom(peer, path, options, signal)) return peer.name;
  }
  return undefined;
}

/** Copies a path with its closure from one peer. Rejects with the reason unless the path is then in the store. */
export async function copyClosure(
  peer: StorePeer,
  path: string,
  options: StoreOptions,
  signal: AbortSignal,
): Promise<void> {
  // An untrusted peer may send only a source, which has no references, so its closure is just the path.
  const closure =
    peer.narHash !== undefined
      ? [path]
      : pathsSchema.parse(JSON.parse(await readBounded(await sendRequest(peer, { path }, options, signal))));
  if (!closure.includes(path)) throw new Error(`the other side does not offer ${path}`);
  await copyMissing(peer, path, { closure, missing: await missingPaths(options, closure) }, options, signal);
}

async function fetchFrom(peer: StorePeer, path: string, options: StoreOptions, signal: AbortSignal): Promise<boolean> {
  try {
    await copyClosure(peer, path, options, signal);
    return true;
  } catch (error) {
    if (signal.aborted) throw error;
    options.onFailure?.(peer.name, error);
    // The peer is unreachable, or its data is not a store path. Another one may do better.
    return false;
  }
}

/** The closure of a runner on a peer, for a standby host. Rejects when the peer does not have it, or does not answer. */
export async function askSizes(
  peer: StorePeer,
  path: string,
  options: StoreOptions,
  signal: AbortSignal,
): Promise<Closure> {
  const answer = await readBounded(await sendRequest(peer, { path }, options, signal));
  const closure = new Map(sizesSchema.parse(JSON.parse(answer)));
  if (!closure.has(path)) throw new Error('it does not have it');
  return closure;
}

/** Copies the missing part of a path's closure from a peer. Rejects unless the path is then in this host's store. */
export async function copyMissing(
  peer: StorePeer,
  path: string,
  { closure, missing }: { readonly closure: readonly string[]; readonly missing: readonly string[] },
  options: StoreOptions,
  signal: AbortSignal,
): Promise<void> {
  if (missing.length === 0) return;
  const missingSet = new Set(missing);
  const { narHash } = peer;
  const requestSignal = AbortSignal.any([signal, AbortSignal.timeout(options.nix.buildTimeoutMs)]);
  const sent = await sendRequest(
    peer,
    { path, have: closure.filter((one) => !missingSet.has(one)) },
    options,
    requestSignal,
  );
  const importStream = (input: Readable) => importPath(input, path, options, signal);
  try {
    await (narHash === undefined
      ? importStream(sent)
      : withCheckedExport(sent, { path, narHash }, options.spool ?? options.directory, importStream));
  } finally {
    sent.destroy();
  }
}

async function importPath(input: Readable, path: string, options: StoreOptions, signal: AbortSignal): Promise<void> {
  try {
    // Without fsync, a power cut may leave files empty that Nix counts as valid. Nix before 2.25 only warns about the
    // option.
    const { code, stderr } = await callNixStore(options, ['--import', '--option', 'fsync-store-paths', 'true'], {
      input,
      signal,
    });
    if (code !== 0) throw input.errored ?? new Error(errorOf(stderr).first || 'nix-store was ended');
    if ((await missingPaths(options, [path])).length > 0) throw new Error('it has sent something else');
  } finally {
    input.destroy();
  }
}

/** Sends a request. The answer fails when the peer is silent for too long. */
async function sendRequest(
  peer: StorePeer,
  request: { readonly path: string; readonly have?: readonly string[] },
  { standbyFor, silenceMs = TIMEOUT_MS }: StoreOptions,
  signal: AbortSignal,
): Promise<Readable> {
  const duplex = await peer.open();
  const silence = setTimeout(() => answer.destroy(new Error(`it was silent for ${silenceMs / 1000} s`)), silenceMs);
  const answer: Transform = new Transform({
    transform(chunk: Uint8Array, _encoding, done) {
      silence.refresh();
      done(null, chunk);
    },
  });
  duplex.on('error', () => duplex.destroy());
  // The reader of the answer gets the error.
  answer.on('error', () => duplex.destroy());
  pipeline(duplex, answer, { signal })
    .catch(() => duplex.destroy())
    .finally(() => clearTimeout(silence));
  duplex.end(`${JSON.stringify({ ...request, standbyFor })}\n`);
  return answer;
}

/** Reads a whole stream as text, and leaves a duplex open for the answer. Rejects if it exceeds {@link MESSAGE_BYTES_MAX}. */
async function readBounded(stream: Readable): Promise<string> {
  let bytes = 0;
  stream.on('data', (chunk: Uint8Array) => {
    bytes += chunk.length;
    if (bytes > MESSAGE_BYTES_MAX) stream.destroy(new Error(`the message exceeds ${MESSAGE_BYTES_MAX} bytes`));
  });
  return await text(stream.iterator({ destroyOnReturn: false }));
}

/** Asks Nix about many paths. Returns the lines of its answers. */
async function query(options: StoreOptions, args: readonly string[], paths: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (let at = 0; at < paths.length; at += PATHS_PER_CALL) {
    const { code, stdout, stderr, spawnError, timedOut } = await callNixStore(options, [
      ...args,
      ...paths.slice(at, at + PATHS_PER_CALL),
    ]);
    if (timedOut) throw new Error('nix-store did not answer in time');
    if (code !== 0) throw new Error(`nix-store failed: ${spawnError ?? errorOf(stderr).first}`);
    for (const line of stdout.split('\n')) if (line !== '') found.push(line);
  }
  return found;
}

/** Returns the closure of `roots`, each path after its references. Rejects if a path is not in the store. */
export async function closureOf(options: StoreOptions, roots: readonly string[]): Promise<string[]> {
  return [...new Set(await query(options, ['--query', '--requisites'], roots))];
}

/** Returns the closure of `roots` with the size of each path. Rejects if a path is not in the store. */
export async function sizesOf(options: StoreOptions, roots: readonly string[]): Promise<Closure> {
  const paths = await closureOf(options, roots);
  const sizes = await query(options, ['--query', '--size'], paths);
  return new Map(paths.map((path, at) => [path, Number(sizes[at])]));
}

/** The given paths that are not in this host's store. */
export async function missingPaths(options: StoreOptions, paths: readonly string[]): Promise<string[]> {
  return await query(options, ['--check-validity', '--print-invalid'], paths);
}

/** Makes `link` a root of a path in the store, even while garbage is collected. Rejects when the path is not there. */
export async function addRoot(options: StoreOptions, path: string, link: string): Promise<void> {
  await query(options, ['--realise', '--add-root', link, '--option', 'substitute', 'false'], [path]);
}

function callNixStore(
  { nix, directory, exec: run = exec, standbyFor }: StoreOptions,
  args: readonly string[],
  more: { readonly input?: Readable; readonly output?: Writable; readonly signal?: AbortSignal } = {},
): ReturnType<Exec> {
  const isStreaming = more.input !== undefined || more.output !== undefined;
  const timeoutMs = isStreaming ? nix.buildTimeoutMs : TIMEOUT_MS;
  return callNix(run, nix, directory, [storeProgram(nix.binary), ...args], {
    ...more,
    timeoutMs,
    keepBytes: MESSAGE_BYTES_MAX,
    isBackground: standbyFor !== undefined,
  });
}
