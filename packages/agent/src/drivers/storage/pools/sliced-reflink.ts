/**
 * Makes a reflink slice by slice. A reflink of a whole file blocks all writes to the source, for seconds if it is
 * fragmented.
 */
import { getSystemErrorName } from 'node:util';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { constants, copyFile, rm, writeFile } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';

/** A slice has at most 4096 extents, which take XFS about 160 ms. */
const SLICE_BYTES = 16 * 1_048_576;
const LIMIT_MS = 24 * 3_600_000;
/**
 * A Perl script that calls FICLONERANGE (0x4020940d, ioctl_ficlonerange(2)) for each slice, which Node cannot do. It
 * exits with the errno of a failure.
 */
const SCRIPT = `my ($from, $to, $slice) = @ARGV;
open(my $in, '<', $from) && open(my $out, '+<', $to) or exit($! + 0);
my $size = -s $in;
truncate($out, $size) or exit($! + 0);
for (my $at = 0; $at < $size; $at += $slice) {
  my $range = pack('q Q Q Q', fileno($in), $at, $at + $slice < $size ? $slice : $size - $at, $at);
  ioctl($out, 0x4020940d, $range) or exit($! + 0);
}`;

/**
 * Creates `target` as a reflink of `source`. Rejects as `copyFile` does. Without Perl, it clones the whole file at
 * once.
 */
export async function reflinkInSlices(exec: Exec, source: string, target: string): Promise<void> {
  await writeFile(target, '', { flag: 'wx', mode: CLOSED_MODE });
  const argv = ['perl', '-e', SCRIPT, '--', source, target, String(SLICE_BYTES)] as const;
  const { code, spawnError } = await exec(argv, { env: toolEnvironment(), timeoutMs: LIMIT_MS });
  if (code === 0) return;
  await rm(target);
  if (spawnError !== undefined) return await copyFile(source, target, constants.COPYFILE_FICLONE_FORCE);
  // A script that was killed has no exit code, and counts as EIO (5).
  const name = getSystemErrorName(-(code || 5));
  throw Object.assign(new Error(`${name}: cannot clone ${source}`), { code: name });
}
