/** Checks a disk image and converts it to raw, with qemu-img in the sandbox. */
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { open, stat } from '../../../../base/disk.ts';
import type { RunResult } from '../../../../base/exec.ts';
import { type Confinement, complaint, INPUT, OUTPUT, runConfined } from './confine.ts';
import type { DiskFormat } from './formats.ts';
import { damaged, diskFull, namesOtherFile, refused, tooLarge } from './refusals.ts';
import { HOLE_BYTES } from './sparse-file.ts';
import { type Bounds, PASS_MS } from './unpack.ts';

/** Longest time to read the tables of an image, in ms. */
const READ_TABLES_MS = 30 * 60_000;
/** The acceptable exit codes of `qemu-img check`: no fault, only unused clusters, a format without checks. */
const CHECK_OK_CODES = [0, 3, 63];
const DISK_FULL_MESSAGE = /: (?:No space left on device|Disk quota exceeded)$/m;
/** Time in ms between two syncs of the result. */
const SYNC_MS = 250;
/** Maximum characters that are kept of an unfinished line of output. */
const LINE_MAX = 1024;
const infoSchema = z.object({ 'virtual-size': z.number().nonnegative(), 'backing-filename': z.string().optional() });

/** Returns the stdout of a successful run, and throws for any other. */
function stdoutOrThrow(result: RunResult): string {
  if (result.code === 0) return result.stdout;
  if (DISK_FULL_MESSAGE.test(result.stderr)) throw diskFull();
  throw refused(`the image cannot be converted (${complaint(result)}): download or export it again, as one whole disk`);
}

/** Sums up the output of `qemu-img map`, which has a line for each of perhaps millions of extents. */
class Extents {
  dataBytes = 0;
  /** The offset in the file at which the last data ends. */
  end = 0;
  #partialLine = '';

  add(chunk: Uint8Array): void {
    const lines = (this.#partialLine + Buffer.from(chunk).toString('latin1')).split('\n');
    this.#partialLine = (lines.pop() ?? '').slice(0, LINE_MAX);
    for (const line of lines.filter((one) => /"data": true/.test(one))) {
      const length = Number(/"length": (\d+)/.exec(line)?.[1] ?? 0);
      const offset = /"offset": (\d+)/.exec(line)?.[1];
      if (/"zero": false/.test(line)) this.dataBytes += length;
      if (offset !== undefined) this.end = Math.max(this.end, Number(offset) + length);
    }
  }
}

/**
 * Converts the image `from` to the new raw file `to`. Their directory must be private, because the sandbox needs both
 * to be accessible to all users.
 */
export async function convertToRaw(format: DiskFormat, from: string, to: string, bounds: Bounds): Promise<void> {
  const run = (verb: string, args: readonly string[], more: Partial<Confinement> = {}) =>
    runConfined(['qemu-img', verb, '-f', format === 'vhd' ? 'vpc' : format, ...args], {
      reads: from,
      signal: bounds.signal,
      timeoutMs: READ_TABLES_MS,
      ...more,
    });
  const info = infoSchema.parse(JSON.parse(stdoutOrThrow(await run('info', ['--output=json', INPUT]))));
  const bytes = info['virtual-size'];
  if (info['backing-filename'] !== undefined) throw namesOtherFile('a backing file');
  if (bytes > bounds.limitBytes) throw tooLarge(bounds.limitBytes, bytes);

  // `convert` reads zeros past the end of a truncated file, and succeeds. `check` finds lost tables, and `map` finds
  // lost data.
  const checked = await run('check', [INPUT]);
  if (!CHECK_OK_CODES.includes(checked.code ?? -1)) {
    throw refused(
      'the image is cut off or damaged: download or export it again, or repair it with qemu-img check -r all',
    );
  }
  const extents = new Extents();
  const onOutput = (chunk: Uint8Array, stream: string) => stream === 'stdout' && extents.add(chunk);
  stdoutOrThrow(await run('map', ['--output=json', INPUT], { onOutput }));
  const { size } = await stat(from);
  if (extents.end > size) throw damaged('it ends before its data');

  // QEMU maps all of a VHDX as data.
  await bounds.checkRoom(format === 'vhdx' ? Math.min(size, bytes) : extents.dataBytes);
  await using file = await open(to, 'wx');
  await file.truncate(bytes);
  const args = ['-O', 'raw', '-n', '--target-is-zero', '-S', String(HOLE_BYTES), INPUT, OUTPUT];
  const watchAbort = new AbortController();
  const signal = AbortSignal.any([bounds.signal, watchAbort.signal]);
  let isRunning = true;
  // qemu-img never syncs, and gigabytes in the cache would hold up all other syncs on the disk. Also recheck the free
  // space, which guests use meanwhile.
  const syncAndCheckRoom = async (): Promise<void> => {
    for (await sleep(SYNC_MS); isRunning; await sleep(SYNC_MS)) {
      await file.datasync();
      await bounds.checkRoom(0);
    }
  };
  const watching = syncAndCheckRoom().catch((error: unknown) => watchAbort.abort(error));
  try {
    stdoutOrThrow(await run('convert', args, { writes: { path: to, bytes }, timeoutMs: PASS_MS, signal }));
  } finally {
    isRunning = false;
    await watching;
  }
  signal.throwIfAborted();
}
