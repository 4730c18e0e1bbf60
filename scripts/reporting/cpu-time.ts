/** The processor time of a process, with that of the children that it has waited for. */
import { readFileSync } from 'node:fs';

/** Linux counts in hundredths of a second for programs, whatever its own clock is. */
const TICK_MS = 10;

/** A shell script that runs its arguments, and then writes their times to file descriptor 4 for {@link cpuMsIn}. */
export const TIMED = '"$@" 4>&-; code=$?; times >&4; exit $code';

/** The sum of the output of the shell's `times`, in ms. Null when it has none. */
export function cpuMsIn(times: string): number | null {
  const parts = [...times.matchAll(/(\d+)m(\d+)[.,](\d+)s/g)];
  const seconds = parts.map(([, minutes, whole, fraction]) => Number(minutes) * 60 + Number(`${whole}.${fraction}`));
  return parts.length === 0 ? null : Math.round(seconds.reduce((sum, one) => sum + one) * 1_000);
}

/** The time so far of a running process, in ms. Null when it is gone. */
export function cpuMsOf(pid: number | undefined): number | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The fields after the command's name are numbered from 3. These are 14 to 17.
    const ticks = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 15);
    return ticks.reduce((sum, one) => sum + Number(one), 0) * TICK_MS;
  } catch (error) {
    if (error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ESRCH')) return null;
    throw error;
  }
}
