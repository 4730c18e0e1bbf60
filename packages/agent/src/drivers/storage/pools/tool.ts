/** Runs the tools of LVM and ZFS. */
import { type Exec, type RunOptions, type RunResult, toolEnvironment } from '../../../base/exec.ts';
import { cannotRun, DriverFailure } from '../../../base/failure.ts';
import { missingModules } from './missing-module.ts';

/** A program with its arguments. */
export type ToolCall = readonly [string, ...string[]];

const TIMEOUT_MS = 300_000;
/** Enough for a list of 100,000 devices. */
const OUTPUT_BYTES_MAX = 32 * 1_048_576;
const DISK_FULL_MESSAGE =
  /out of space|No space left on device|Insufficient free space|reached threshold|quota exceeded/i;
/** Lines that the tools print whether they succeed or not. */
const NOISE = /^\s*(?:WARNING: |File descriptor \d+ |$)/;

/** Runs a tool and returns its output. Rejects with `DiskFull`, with `PoolMissing` when the tool is missing, or with `HostError`. */
export async function runTool(exec: Exec, call: ToolCall, options: Partial<RunOptions> = {}): Promise<string> {
  const defaults = { env: toolEnvironment(), timeoutMs: TIMEOUT_MS, keepBytes: OUTPUT_BYTES_MAX };
  const result = await exec(call, { ...defaults, ...options });
  if (result.spawnError !== undefined) throw cannotRun('PoolMissing', call[0], result.spawnError);
  // Output that reaches the limit has lost its beginning. It counts as a failure, because such a list would hide
  // devices.
  if (result.code === 0 && result.stdout.length < OUTPUT_BYTES_MAX) return result.stdout;
  const modules = missingModules(result.stderr);
  if (modules !== undefined) throw new DriverFailure('HostError', modules, true);
  const reason = DISK_FULL_MESSAGE.test(result.stderr) ? 'DiskFull' : 'HostError';
  throw new DriverFailure(reason, `${call.slice(0, 2).join(' ')} failed: ${describeFailure(result)}`, true);
}

function describeFailure({ timedOut, code, signal, stderr }: RunResult): string {
  if (timedOut) return 'it did not end in time';
  if (code === 0) return 'its output is too long';
  const lines = stderr.split('\n').filter((line) => !NOISE.test(line));
  const firstLines = lines.slice(0, 3).map((line) => line.trim());
  return firstLines.join(' | ') || `it ended with ${signal ?? code}`;
}
