/**
 * The files of a development cluster: `.n3x/` in the clone, which exists exactly as long as the cluster. It is also the
 * lock that allows only one cluster per clone. The next run cleans up after a killed one.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { removeValues } from '@n3x/agent/secrets/memory-folder';
import { endMarked, startTicks } from '../processes/marked.ts';

/** Environment variable of every process of a development cluster. Each run has its own value. */
export const MARK = 'N3X_DEV_CLUSTER';

/** Linux accepts Unix socket paths up to 107 bytes. A VM's sockets have paths longer than `short` by this number. */
const SOCKET_PATH_BYTES_MAX = 107;
const DEEPEST_SOCKET = `/n1/microvms/${'v'.repeat(24)}/${'v'.repeat(24)}.sock`;
const POOLS_PREFIX = 'n3x-pools-';

/** Directories of one run. */
export interface Place {
  /** `.n3x/` of the clone. */
  readonly root: string;
  /** Like `root`, but short enough for sockets: either `root` itself, or a separate directory elsewhere. */
  readonly short: string;
  /** Value of {@link MARK} in this run's processes. */
  readonly mark: string;
  /** Directory of this run for the hosts' default pools, if the user chose a file system for them. */
  readonly pools?: string | undefined;
}

interface RunFile {
  readonly pid: number;
  readonly startTicks: string;
  readonly mark: string;
  readonly short: string;
  readonly pools?: string | undefined;
}

/** A reason to end whose message is for the user. */
export class StartError extends Error {}

function makePools(directory: string): string {
  try {
    return mkdtempSync(join(directory, POOLS_PREFIX));
  } catch {
    throw new StartError(`--pool: cannot write to ${directory}: name a directory that exists and is yours`);
  }
}

/**
 * Takes the clone's lock, after cleaning up after a killed run. Throws `StartError` when another run is alive. With
 * `poolsIn`, the volumes get a new directory in that one.
 */
export async function takePlace(clone: string, poolsIn?: string): Promise<Place> {
  const root = join(clone, '.n3x');
  const file = join(root, 'run.json');
  const before = readRunFile(file);
  if (before !== undefined && startTicks(before.pid) === before.startTicks) {
    throw new StartError(
      `a cluster of this clone is already running: use it with npx n3xctl, or end it with Ctrl-C where it runs (or: kill ${before.pid})`,
    );
  }
  if (existsSync(root)) {
    console.log('cleaning up after a run that was killed');
    await removePlace({ root, short: before?.short ?? root, mark: before?.mark ?? '', pools: before?.pools });
  }
  const pools = poolsIn === undefined ? undefined : makePools(poolsIn);
  mkdirSync(root, { recursive: true });
  const fits = Buffer.byteLength(root + DEEPEST_SOCKET) <= SOCKET_PATH_BYTES_MAX;
  const place: Place = { root, short: fits ? root : mkdtempSync(join(tmpdir(), 'n3x-')), mark: randomUUID(), pools };
  const run: RunFile = {
    pid: process.pid,
    startTicks: startTicks(process.pid) ?? '',
    mark: place.mark,
    short: place.short,
    pools,
  };
  try {
    writeFileSync(file, JSON.stringify(run), { flag: 'wx' });
  } catch (error) {
    if (place.short !== root) rmSync(place.short, { recursive: true, force: true });
    if (pools !== undefined) rmSync(pools, { recursive: true, force: true });
    if (error instanceof Error && 'code' in error && error.code === 'EEXIST') {
      throw new StartError('another cluster is starting in this clone: end it first');
    }
    throw error;
  }
  return place;
}

/**
 * Ends every process of the run and removes its files. Returns the command lines of the processes that had to be
 * killed.
 */
export async function removePlace(place: Place, graceMilliseconds = 2000): Promise<string[]> {
  const killed = place.mark === '' ? [] : await endMarked(MARK, place.mark, graceMilliseconds);
  for (const host of existsSync(place.short) ? readdirSync(place.short, { withFileTypes: true }) : []) {
    if (host.isDirectory()) await removeValues(join(place.short, host.name));
  }
  rmSync(place.short, { recursive: true, force: true });
  if (place.pools !== undefined) rmSync(place.pools, { recursive: true, force: true });
  rmSync(place.root, { recursive: true, force: true });
  return killed.map((found) => found.command);
}

function readRunFile(file: string): RunFile | undefined {
  let read: unknown;
  try {
    read = JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    // The file is missing or was cut off by the kill. In both cases nobody holds the lock.
    return undefined;
  }
  if (typeof read !== 'object' || read === null) return undefined;
  const { pid, startTicks, mark, short, pools } = read as Partial<Record<keyof RunFile, unknown>>;
  if (typeof pid !== 'number' || typeof startTicks !== 'string') return undefined;
  if (typeof mark !== 'string' || typeof short !== 'string') return undefined;
  // This path will be deleted, so a damaged file must not name anything else.
  if (short !== dirname(file) && !basename(short).startsWith('n3x-')) return undefined;
  const isOurs = typeof pools === 'string' && basename(pools).startsWith(POOLS_PREFIX);
  return { pid, startTicks, mark, short, pools: isOurs ? pools : undefined };
}
