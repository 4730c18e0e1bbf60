/** Finds the QEMU processes of VMs that execute, in /proc and independently of n3x. A frozen one counts as ended. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import type { Seen } from './watch-report.ts';

/**
 * A process is checked every time until it has this age, and afterwards at this interval, because it may change its
 * directory.
 */
const YOUNG_MS = 2_000;
const AGAIN_MS = 1_000;
/** Signal 9 in the masks of proc_pid_status(5). */
const SIGKILL_BIT = 1n << 8n;

interface Known {
  readonly firstMs: number;
  lookedMs: number;
  /** Whether it runs below the directory. */
  inside: boolean;
  seen: Seen | undefined;
}

/** The VM of a process, according to its working directory, and the VM's host. Undefined for all other processes. */
export type Locate = (pid: string, cwd: string) => { readonly host: string; readonly vm: string } | undefined;

/** Finds them, cheaply even when called often. */
export class QemuProcesses {
  readonly #locate: Locate;
  #known = new Map<string, Known>();

  constructor(locate: Locate) {
    this.#locate = locate;
  }

  /** The current processes. */
  look(nowMs: number): Seen[] {
    const found: Seen[] = [];
    const known = new Map<string, Known>();
    for (const pid of readdirSync('/proc')) {
      const first = pid.charCodeAt(0);
      if (first < 48 || first > 57) continue;
      const entry = this.#known.get(pid) ?? { firstMs: nowMs, lookedMs: 0, inside: false, seen: undefined };
      known.set(pid, entry);
      const isYoung = nowMs - entry.firstMs < YOUNG_MS;
      if (entry.inside || isYoung || nowMs - entry.lookedMs >= AGAIN_MS) this.#lookAt(pid, entry, nowMs);
      if (entry.seen !== undefined) found.push(entry.seen);
    }
    this.#known = known;
    return found;
  }

  #lookAt(pid: string, entry: Known, nowMs: number): void {
    entry.lookedMs = nowMs;
    const cwd = read(() => readlinkSync(`/proc/${pid}/cwd`));
    const place = cwd === undefined ? undefined : this.#locate(pid, cwd.replace(/ \(deleted\)$/, ''));
    entry.inside = place !== undefined;
    const program = place === undefined ? undefined : read(() => readlinkSync(`/proc/${pid}/exe`));
    if (place === undefined || program === undefined || !basename(program).startsWith('qemu-system-')) {
      entry.seen = undefined;
      return;
    }
    const startTicks = startOf(read(() => readFileSync(`/proc/${pid}/stat`, 'utf8')));
    if (entry.seen !== undefined && entry.seen.startTicks === startTicks) return;
    // The kernel names the new program before it has loaded it. Until then there are no arguments, and no code runs.
    const words = read(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
    const role = words?.includes('\0-S\0-incoming\0') && ({ isReceiver: true } as const);
    entry.seen =
      startTicks === undefined || !words || isKilled(pid)
        ? undefined
        : { ...place, pid: Number(pid), startTicks, ...role };
  }
}

/** For hosts that are directories of this machine. A VM runs in `DIRECTORY/HOST/microvms/VM`. */
export function inDirectory(directory: string): Locate {
  return (_, cwd) => {
    if (!cwd.startsWith(`${directory}/`)) return undefined;
    const [host, kind, vm] = cwd.slice(directory.length + 1).split('/');
    return host === undefined || kind !== 'microvms' || vm === undefined ? undefined : { host, vm };
  };
}

/**
 * For hosts that are containers, each in a control group `GROUP/HOST`. A VM runs in `STATE_DIRECTORY/VM` from its
 * host's point of view.
 */
export function inGroup(group: string, stateDirectory: string): Locate {
  return (pid, cwd) => {
    if (!cwd.startsWith(`${stateDirectory}/`)) return undefined;
    const groups = read(() => readFileSync(`/proc/${pid}/cgroup`, 'utf8')) ?? '';
    const host = groups.split(`/${group}/`)[1]?.split(/[/\n]/)[0];
    const [vm] = cwd.slice(stateDirectory.length + 1).split('/');
    return host === undefined || vm === undefined ? undefined : { host, vm };
  };
}

/** Field 22 of /proc/PID/stat. Undefined for an ended or stopped process, or a zombie. */
function startOf(stat: string | undefined): string | undefined {
  if (stat === undefined) return undefined;
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return ['Z', 'X', 'T'].includes(fields[0] ?? '') ? undefined : fields[19];
}

/**
 * Whether SIGKILL was sent to the process. That wakes a frozen one, but only to end it: the signal stays pending, and no code of
 * the process runs any more.
 */
function isKilled(pid: string): boolean {
  const pending = /^ShdPnd:\s*(\w+)$/m.exec(read(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '')?.[1];
  return pending === undefined || (BigInt(`0x${pending}`) & SIGKILL_BIT) !== 0n;
}

/** Reads facts about a process. Undefined when it has ended or is not ours. */
function read(of: () => string): string | undefined {
  try {
    return of();
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (code === 'ENOENT' || code === 'ESRCH' || code === 'EACCES' || code === 'EPERM') return undefined;
    throw error;
  }
}
