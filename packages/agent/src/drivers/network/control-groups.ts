/**
 * Finds and makes the control groups (version 2) by which the firewall recognises the sockets of a hypervisor. A VM's
 * unit has one. A VM that n3xd supervises itself gets one below that of n3xd, without limits of its own.
 *
 * A group is named by its folder. A socket stays in the group in which it was opened.
 */
import { basename, dirname, join, relative } from 'node:path';
import { mkdir, readlink, rmdir, stat, writeFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { namesIn, readIfThere, unlessCode, unlessGone, unlessMissing } from '../../base/files.ts';
import { run } from './programs.ts';

/** nft looks for groups below this folder. */
const ROOT = '/sys/fs/cgroup';
/** The names of the groups that n3xd makes begin like this. */
const PREFIX = 'n3x-guest-';
/** What `/proc/self/ns/cgroup` leads to outside of containers. */
const FIRST_NAMESPACE = 'cgroup:[4026531835]';
/** In a container, older kernels count the levels of a group from the machine's root, which may be this far up. */
const HIDDEN_LEVELS_MAX = 8;
/** A younger empty group may be waiting for its guest. */
const ABANDONED_MS = 600_000;

/** The hierarchy, as n3xd sees it: the group at `path` is in the folder `mountPoint`. */
interface Mount {
  readonly path: string;
  readonly mountPoint: string;
}

/** A group as nft takes it. */
export interface GroupMatch {
  /** Relative to `/sys/fs/cgroup`. */
  readonly path: string;
  /** Changes when the group is made again. */
  readonly id: number;
  /** The depths at which it may be in the hierarchy. */
  readonly levels: readonly number[];
}

async function findMount(): Promise<Mount | undefined> {
  // proc_pid_mountinfo(5). A later mount hides an earlier one.
  for (const line of ((await readIfThere('/proc/self/mountinfo')) ?? '').split('\n').reverse()) {
    const [, , , path = '', mountPoint = ''] = line.split(' ');
    if (!line.includes(' - cgroup2 ') || ![ROOT, `${ROOT}/unified`].includes(mountPoint)) continue;
    if ((await namesIn(mountPoint)).includes('cgroup.procs')) return { path, mountPoint };
  }
  return undefined;
}

/** The control groups of one host. Methods reject with the reason why it has none, or with a system error. */
export class ControlGroups {
  readonly #exec: Exec;
  #mount: Mount | undefined;
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(exec: Exec) {
    this.#exec = exec;
  }

  async #mounted(): Promise<Mount> {
    this.#mount ??= await findMount();
    if (this.#mount === undefined && (await namesIn(ROOT)).length === 0) {
      // `ip netns exec` leaves its programs an empty folder. Without a namespace, the mount would reset the options of
      // the machine's hierarchy.
      await run(this.#exec, ['unshare', '--cgroup', 'mount', '-t', 'cgroup2', 'cgroup2', ROOT]);
      this.#mount = await findMount();
    }
    if (this.#mount === undefined) throw new Error(`${ROOT} has no control groups of version 2`);
    return this.#mount;
  }

  async #folderOf(path: string): Promise<string> {
    const { path: top, mountPoint } = await this.#mounted();
    const below = relative(top, path);
    if (below.startsWith('..')) throw new Error(`the control group ${path} is outside of ${mountPoint}`);
    return join(mountPoint, below);
  }

  /** The group of a process. Undefined if it has ended. */
  async #groupOf(pid: number | 'self'): Promise<string | undefined> {
    await this.#mounted();
    const path = /^0::(.*)$/m.exec((await unlessGone(readIfThere(`/proc/${pid}/cgroup`))) ?? '')?.[1];
    return path === undefined ? undefined : await this.#folderOf(path);
  }

  /** Makes the group for a process that n3xd is about to start. `id` is unique on the machine. */
  async makeOwn(id: string): Promise<string> {
    const own = (await this.#groupOf('self')) ?? '';
    if (performance.now() - this.#sweptAtMs > ABANDONED_MS) {
      await removeAbandoned(own);
      this.#sweptAtMs = performance.now();
    }
    const group = join(own, PREFIX + id);
    await mkdir(group, { recursive: true });
    return group;
  }

  /** Makes the group of a unit before its start. systemd takes it over, and removes it when the unit ends. */
  async makeForUnit(unit: string): Promise<string> {
    const show = async (property: string, of: string) =>
      (await run(this.#exec, ['systemctl', 'show', '--value', `--property=${property}`, of])).trim();
    const [slice, system] = await Promise.all([show('Slice', unit), show('ControlGroup', 'system.slice')]);
    // `a-b.slice` is in `a.slice`: systemd.slice(5).
    const words = slice.replace(/\.slice$/, '').split('-');
    const slices = slice === '-.slice' ? [] : words.map((_, at) => `${words.slice(0, at + 1).join('-')}.slice`);
    const group = await this.#folderOf(join(dirname(system), ...slices, unit));
    await mkdir(group, { recursive: true });
    return group;
  }

  /** The group that has only this guest. Moves a process that has none. Undefined if the process has ended. */
  async isolate(pid: number, id: string): Promise<string | undefined> {
    const present = await this.#groupOf(pid);
    if (present === undefined || /^(?:microvm@|n3x-guest-)/.test(basename(present))) return present;
    const group = join(present, PREFIX + id);
    await mkdir(group, { recursive: true });
    await unlessCode(joinGroup(group, pid), 'ESRCH');
    return group;
  }

  /** How nft finds a group. Undefined if it is gone. */
  async match(group: string): Promise<GroupMatch | undefined> {
    const found = await unlessMissing(stat(group));
    if (found === undefined) return undefined;
    const { path: top, mountPoint } = await this.#mounted();
    const level = join(top, relative(mountPoint, group)).split('/').filter(Boolean).length;
    const hidden = (await readlink('/proc/self/ns/cgroup')) === FIRST_NAMESPACE ? 0 : HIDDEN_LEVELS_MAX;
    const levels = Array.from({ length: hidden + 1 }, (_, more) => level + more);
    return { path: relative(ROOT, group), id: found.ino, levels };
  }
}

/** Moves a process into a group. */
export async function joinGroup(group: string, pid: number): Promise<void> {
  await writeFile(join(group, 'cgroup.procs'), `${pid}`);
}

/** Whether a group has no process, or is gone. */
export async function isEmpty(group: string): Promise<boolean> {
  return !(await unlessCode(readIfThere(join(group, 'cgroup.events')), 'ENODEV'))?.includes('populated 1');
}

/** Removes a group if n3xd has made it for itself. The kernel refuses that while it has a process. */
export async function removeGroup(group: string): Promise<void> {
  if (basename(group).startsWith(PREFIX)) await unlessMissing(rmdir(group), 'EBUSY');
}

/** Removes the groups in `parent` whose guests have ended while no n3xd ran. */
async function removeAbandoned(parent: string): Promise<void> {
  for (const name of (await namesIn(parent)).filter((one) => one.startsWith(PREFIX))) {
    const found = await unlessMissing(stat(join(parent, name)));
    if (found !== undefined && Date.now() - found.mtimeMs > ABANDONED_MS) await removeGroup(join(parent, name));
  }
}
