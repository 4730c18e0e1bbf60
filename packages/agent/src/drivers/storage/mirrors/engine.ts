/**
 * What the two engines of mirrors, DRBD and Ceph, have in common: a directory per mirror in the pool, a stamp in it,
 * and a way to run their tools. The stamp, `mirror.json`, records the epoch for which this host opened the mirror, and
 * whether it has its first content.
 */
import { basename, join } from 'node:path';
import { mirrorNameSchema } from '@n3x/core/model/mirror/mirror';
import type { MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { cannotRun, DriverFailure } from '../../../base/failure.ts';
import { namesIn, readIfThere } from '../../../base/files.ts';
import { missingModules } from '../pools/missing-module.ts';

/** What an engine finds of a mirror. `device` is set while it is open. */
export type FoundMirror = Omit<ObservedMirror, 'pool'> & { readonly device?: string };

/** Keeps the mirrors of one pool. */
export interface Engine {
  /** Reads the state of all its mirrors from the kernel and the disk. */
  inspect(): Promise<FoundMirror[]>;
  /** Performs an action, or rejects with a `DriverFailure`. Actions for another engine do nothing. */
  act(action: Exclude<MirrorAction, { type: 'format' | 'announce' }>): Promise<void>;
}

const stampSchema = z.strictObject({ format: z.literal(1), epoch: z.int().min(0), isFormatted: z.boolean() });
type Stamp = Omit<z.infer<typeof stampSchema>, 'format'>;
const STAMP_FILE = 'mirror.json';

/** The names of the mirrors that have a directory in a pool. */
export async function mirrorsIn(pool: string): Promise<string[]> {
  return (await namesIn(pool)).filter((name) => mirrorNameSchema.safeParse(name).success);
}

/** The stamp in a mirror's directory. Without one, the mirror was never opened here. */
export async function readMirrorStamp(directory: string): Promise<Stamp> {
  const text = await readIfThere(join(directory, STAMP_FILE));
  if (text === undefined) return { epoch: 0, isFormatted: false };
  const { epoch, isFormatted } = stampSchema.parse(JSON.parse(text));
  return { epoch, isFormatted };
}

/** Changes fields of the stamp in a mirror's directory. Durable when it resolves. */
export async function stampMirror(directory: string, changes: Partial<Stamp>): Promise<void> {
  const stamp = { format: 1, ...(await readMirrorStamp(directory)), ...changes };
  await writeFileAtomically(join(directory, STAMP_FILE), `${JSON.stringify(stamp)}\n`, 0o644);
}

/** Bytes in a MiB. */
export const MIB = 1_048_576;
const SECTOR_BYTES = 512;

/** The size of a block device, without opening it. Undefined if there is no such device. */
export async function deviceBytes(device: string): Promise<number | undefined> {
  const sectors = await readIfThere(`/sys/block/${basename(device)}/size`);
  return sectors === undefined ? undefined : Number(sectors) * SECTOR_BYTES;
}

const TOOL_TIMEOUT_MS = 120_000;

/**
 * Runs a tool and returns its output. Rejects with `DriverFailure` `MirrorFailed` or `DiskFull`, whose message calls
 * the tool `name`.
 */
export async function runMirrorTool(
  exec: Exec,
  argv: readonly [string, ...string[]],
  timeoutMs = TOOL_TIMEOUT_MS,
  name = argv[0],
): Promise<string> {
  const { code, stdout, stderr, spawnError, timedOut } = await exec(argv, { env: toolEnvironment(), timeoutMs });
  if (code === 0) return stdout;
  if (spawnError !== undefined) throw cannotRun('MirrorFailed', argv[0], spawnError);
  const modules = missingModules(stderr);
  if (modules !== undefined) throw new DriverFailure('MirrorFailed', modules, true);
  const allLines = `${stdout}\n${stderr}`.split('\n').filter((line) => line.trim() !== '');
  // After the reason, drbdadm repeats the command that failed.
  const reasons = allLines.filter((line) => !line.startsWith("Command '"));
  const lines = reasons.length > 0 ? reasons : allLines;
  const detail = timedOut ? `no answer within ${timeoutMs / 1000} s` : lines.slice(-2).join(' | ');
  const reason = stderr.includes('No space left on device') ? 'DiskFull' : 'MirrorFailed';
  throw new DriverFailure(reason, `${name} failed: ${detail}`, true);
}
