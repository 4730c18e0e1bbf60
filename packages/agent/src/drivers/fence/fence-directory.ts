/**
 * Manages the directory that one n3xd shares with the processes of its fencing watchdog and with its fenced VMs. It is
 * below `/run`, where no full or hanging disk interferes. `watchdog.sh` describes its content, which includes lists of
 * what to freeze, kill or spare. The watchdog "fires" when its deadline passes: it then acts on these lists. The gate
 * (`gate.sh`) lets a fenced VM start only before the deadline. Each membership (the host's time in one cluster) has its
 * own directory.
 *
 * A `deadline` without `Ms` is in hundredths of a second on the boot clock, as in the scripts.
 *
 * The directory may be removed while n3xd runs, as systemd does with a `RuntimeDirectory=`. So n3xd remembers the lists
 * and writes them again. The watchdog also reads a second copy, from the VMs' state directories and their units'
 * drop-ins.
 */

import { createHash } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { replaceFile } from '../../base/atomic-file.ts';
import { bootId, bootMs } from '../../base/boot-clock.ts';
import { appendFile, chmod, lstat, mkdir, readdir, readFile, readlink, realpath, rename, rm } from '../../base/disk.ts';
import { childEnvironment, exec } from '../../base/exec.ts';
import { exists, isMissing, unlessMissing } from '../../base/files.ts';
import { discard, randomSibling } from '../../base/guarded-files.ts';
import { type SmallFiles, smallFilesIn } from '../../base/in-memory.ts';
import { inlineScript } from '../../base/inline-script.ts';
import { FREEZER, SYSTEM_CALLS, WAITER } from './locked-script.ts';
import { hundredths } from './watchdog.ts';

/** Directory of units that disappear at the next boot; systemd.unit(5). */
export const RUNTIME_UNITS = '/run/systemd/system';

/**
 * The files that list the processes which the fencing watchdog has killed: the current one, and the one from the firing
 * before.
 */
const KILLED_FILES = ['ended', 'ended.1'] as const;

/** Environment variable that marks the processes of a fenced VM. It survives `fork` and `exec`. */
export const FENCE_VARIABLE = 'N3X_FENCE';

/**
 * The file in a VM's state directory that tells the fencing watchdog which processes to kill or spare. Its name is an
 * old word for the watchdog.
 */
const WATCHDOG_FILE = 'switch';
/** The subdirectories with the lists: units to kill, processes to kill, processes to spare, and VMs to freeze. */
const LISTS = ['units', 'processes', 'spared', 'freezes'] as const;
/** Where the watchdog notes the processes that it has frozen: in its directory, and as a link next to the VM. */
const FROZEN = 'frozen';
export const FROZEN_LINK = 'switch-froze';

/** Time limit in ms for a thaw. */
const THAW_TIMEOUT_MS = 10_000;

const WATCHDOG = inlineScript(new URL('watchdog.sh', import.meta.url));
const THAW = inlineScript(new URL('thaw.sh', import.meta.url));
const GATE = inlineScript(new URL('gate.sh', import.meta.url));

/** A process, with enough detail to tell it from a later one with the same pid. */
export interface ListedProcess {
  readonly pid: number;
  /** Field 22 of `/proc/<pid>/stat`. */
  readonly startTicks: string;
}

/** One run of a VM, from its start to its end. `id` is in the environment of its processes, or empty. */
export interface FreezableRun extends ListedProcess {
  readonly id: string;
  /** Time in ms for which it may keep running after the deadline. */
  readonly graceMs: number;
}

/** A VM that still executed after it should have been frozen. */
export interface LateFreeze {
  readonly vm: string;
  readonly lateMs: number;
}

/** Other places that a fencing watchdog reads. */
interface OtherDirectories {
  /** Directory of the microVMs. */
  readonly state: string;
  /** Directory of the drop-ins for their units. */
  readonly units: string;
}

/** The directory of one fencing watchdog. */
export class FenceDirectory {
  readonly path: string;
  /** Identifies the fencing watchdog of one n3xd and one membership on this machine. */
  readonly id: string;
  readonly #otherDirectories: OtherDirectories;
  readonly #files: SmallFiles;
  /** Content of the lists, by path below this directory. */
  readonly #listed = new Map<string, string>();
  #firings = 0;

  private constructor(path: string, id: string, places: OtherDirectories, files: SmallFiles) {
    this.#files = files;
    this.path = path;
    this.id = id;
    this.#otherDirectories = places;
  }

  /**
   * Opens the directory in `runtimeDir` for the VMs below `stateDir` and the membership with this name. Memberships
   * from earlier builds have no name. Removes leftovers of an earlier boot. Rejects with the system's error when the
   * directory cannot be created.
   */
  static async open(
    runtimeDir: string,
    stateDir: string,
    units = RUNTIME_UNITS,
    membership?: string,
  ): Promise<FenceDirectory> {
    const realStateDir = (await unlessMissing(realpath(stateDir))) ?? stateDir;
    const stateDirHash = createHash('sha256').update(realStateDir).digest('hex').slice(0, 16);
    const id = membership === undefined ? stateDirHash : `${membership}_${stateDirHash}`;
    return await FenceDirectory.#openAt(join(runtimeDir, `fence-${id}`), id, { state: realStateDir, units });
  }

  static async #openAt(path: string, id: string, places: OtherDirectories): Promise<FenceDirectory> {
    const directory = new FenceDirectory(path, id, places, await smallFilesIn(dirname(path)));
    // The entry `boot` has the id of the boot in which the directory was created.
    if ((await directory.read('boot')) !== (await bootId())) await rm(path, { recursive: true, force: true });
    await directory.#createSkeleton();
    for (const list of LISTS) {
      for (const entry of await readdir(join(path, list))) {
        const text = entry.endsWith('.tmp') ? undefined : await directory.read(join(list, entry));
        if (text !== undefined) directory.#listed.set(join(list, entry), text);
      }
    }
    return directory;
  }

  /**
   * Opens the directories of other memberships for the same VMs, apart from those with an id in `except`. Opening
   * creates missing parts again, so `except` must name every directory that may be deleted meanwhile.
   */
  async others(except: ReadonlySet<string>): Promise<FenceDirectory[]> {
    const ids = (await this.#otherIds()).filter((id) => !except.has(id));
    return await Promise.all(ids.map((id) => FenceDirectory.#openAt(this.#pathOf(id), id, this.#otherDirectories)));
  }

  async #otherIds(): Promise<string[]> {
    const stateDirHash = this.id.slice(this.id.indexOf('_') + 1);
    return ((await unlessMissing(this.#files.readdir(dirname(this.path)))) ?? [])
      .filter((entry) => entry.startsWith('fence-') && entry !== basename(this.path))
      .map((entry) => entry.slice('fence-'.length))
      .filter((id) => id === stateDirHash || id.endsWith(`_${stateDirHash}`));
  }

  #pathOf(id: string): string {
    return join(dirname(this.path), `fence-${id}`);
  }

  /**
   * Whether this fencing watchdog, or the one of an earlier membership, killed the process with this pid and a start
   * time that `isSame` accepts.
   */
  async hasKilledProcess(pid: number, isSame: (startTicks: string) => boolean): Promise<boolean> {
    const paths = [this.path, ...(await this.#otherIds()).map((id) => this.#pathOf(id))];
    for (const path of paths) {
      for (const line of await readKilledLines(path)) {
        const [killedPid, startTicks = ''] = line.split(' ');
        if (killedPid === String(pid) && isSame(startTicks)) return true;
      }
    }
    return false;
  }

  /** Number of known firings since this directory was opened. */
  get firings(): number {
    return this.#firings;
  }

  /**
   * Whether the fencing watchdog has fired since {@link firings} was read, or is about to. If so, a fenced start in
   * between has failed.
   */
  async hasFiredSince(firings: number): Promise<boolean> {
    if (this.#firings !== firings || (await this.has('fired'))) return true;
    return bootMs() >= ((await this.deadlineMs()) ?? 0);
  }

  /** Copies the list of killed processes from an earlier membership's directory, before that is removed. */
  async inheritKilledList(former: FenceDirectory): Promise<void> {
    const lines = await readKilledLines(former.path);
    if (lines.length === 0) return;
    if (!(await exists(this.path))) await this.restore();
    await appendFile(join(this.path, KILLED_FILES[0]), `${lines.join('\n')}\n`);
  }

  /**
   * Counts a finished firing, and renames the list of killed processes. That list is kept until the next one replaces
   * it, by which time n3xd has read it. Returns whether the watchdog killed anything.
   */
  async rotateKilledList(): Promise<boolean> {
    const [last, before] = KILLED_FILES;
    this.#firings += 1;
    const hasKilled = await this.has(last);
    if (hasKilled) await rename(join(this.path, last), join(this.path, before));
    return hasKilled;
  }

  async #createSkeleton(): Promise<void> {
    for (const list of [...LISTS, FROZEN]) await mkdir(join(this.path, list), { recursive: true });
    // The gate of a unit runs as the unit's user.
    await chmod(this.path, 0o755);
    await this.#replace('boot', await bootId());
  }

  /** Writes again whatever was removed of the directory and its lists. */
  async restore(): Promise<void> {
    const existingEntries = new Set<string>();
    try {
      for (const list of LISTS)
        for (const entry of await this.#files.readdir(join(this.path, list))) existingEntries.add(join(list, entry));
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.#createSkeleton();
    }
    if (!(await this.has('boot'))) await this.#createSkeleton();
    for (const entry of this.#listed.keys()) if (!existingEntries.has(entry)) await this.#restoreEntry(entry);
  }

  /** Writes a listed entry. If it changes or leaves its list meanwhile, this write may have undone that, and follows it. */
  async #restoreEntry(entry: string): Promise<void> {
    let written: string | undefined;
    while (written !== this.#listed.get(entry)) {
      written = this.#listed.get(entry);
      await (written === undefined ? this.remove(entry) : this.#replace(entry, written));
    }
  }

  /** Creates a separate directory next to this one, for a test of the watchdog. */
  async trial(): Promise<FenceDirectory> {
    const path = `${this.path}-trial`;
    await rm(path, { recursive: true, force: true });
    return await FenceDirectory.#openAt(path, `trial-${this.id}`, { state: path, units: path });
  }

  /** The environment variable that a process of a fenced VM must have from its start. */
  get environment(): Readonly<Record<string, string>> {
    return { [FENCE_VARIABLE]: this.id };
  }

  /** The command that starts the watchdog script. */
  watchdog(deadline: number): [string, ...string[]] {
    return [...WATCHDOG, ...this.#watchdogArguments(deadline)];
  }

  /**
   * The same script with its arguments, as input for the shell of a systemd service. The number identifies the service.
   * A later service has a higher one.
   */
  watchdogInput(deadline: number, serviceNumber: number): string {
    const words = [...this.#watchdogArguments(deadline), String(serviceNumber)];
    const quoted = words.map((word) => `'${word.replaceAll("'", "'\\''")}'`);
    // Element 2 of the command is the script's text.
    return `set -- ${quoted.join(' ')}\n{\n${WATCHDOG[2]}\nexit\n}\n`;
  }

  #watchdogArguments(deadline: number): readonly string[] {
    const { state, units } = this.#otherDirectories;
    return [this.path, String(deadline), `${FENCE_VARIABLE}=${this.id}`, state, units, FREEZER, WAITER, SYSTEM_CALLS];
  }

  /** Wraps the command of a fenced VM's process in the gate, so that it fails when the deadline has passed. */
  gated(argv: readonly [string, ...string[]]): [string, ...string[]] {
    return [...GATE, this.path, ...argv];
  }

  /** A command that fails once it is too late for a fenced VM to start. */
  get gate(): readonly string[] {
    return [...GATE, this.path];
  }

  /** The text of an entry, without its line end. Undefined when it is missing. */
  async read(entry: string): Promise<string | undefined> {
    return (await unlessMissing(this.#files.readText(join(this.path, entry))))?.trim();
  }

  /** Replaces an entry, even if the directory was removed. */
  async write(entry: string, text: string): Promise<void> {
    try {
      await this.#replace(entry, text);
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.restore();
      await this.#replace(entry, text);
    }
  }

  /** Not synced, because it need not survive a reboot. */
  async #replace(entry: string, text: string): Promise<void> {
    const path = join(this.path, entry);
    // `restore` may write the same entry at the same time.
    const temporary = randomSibling(path);
    await this.#files.writeText(temporary, `${text}\n`);
    await this.#files.rename(temporary, path);
  }

  async has(entry: string): Promise<boolean> {
    return (await unlessMissing(this.#files.lstat(join(this.path, entry)))) !== undefined;
  }

  async remove(entry: string): Promise<void> {
    await rm(join(this.path, entry), { force: true });
  }

  /** Names (pids or service numbers) of the watchdogs that have begun to kill, or are about to decide. */
  async firing(): Promise<string[]> {
    const entries = (await unlessMissing(this.#files.readdir(this.path))) ?? [];
    return entries.filter((entry) => entry.startsWith('firing.')).map((entry) => entry.slice('firing.'.length));
  }

  /** Registers a unit with the fencing watchdog before it starts, and its main process afterwards. */
  async listUnit(unit: string, process?: ListedProcess): Promise<void> {
    await this.#list('units', unit, unitText(process));
  }

  /** Whether a unit is registered with this main process. */
  knowsUnit(unit: string, process?: ListedProcess): boolean {
    return this.#listed.get(join('units', unit)) === unitText(process);
  }

  async unlistUnit(unit: string): Promise<void> {
    await this.setFreezableRun(unit.replace(/^microvm@|\.service$/g, ''), undefined);
    await this.#unlist('units', unit);
  }

  /** Registers the running process of `name`, which was started without {@link FENCE_VARIABLE} in its environment. */
  async listProcess(name: string, process: ListedProcess): Promise<void> {
    await this.#list('processes', name, `${process.pid} ${process.startTicks}`);
    await this.#writeInstructions(name, 'kill', [process]);
  }

  /** Whether this very process is registered for `name`. */
  knowsProcess(name: string, { pid, startTicks }: ListedProcess): boolean {
    return this.#listed.get(join('processes', name)) === `${pid} ${startTicks}`;
  }

  async unlistProcess(name: string): Promise<void> {
    await this.#unlist('processes', name);
    await discard(this.#instructionsPath(name));
    await this.setFreezableRun(name, undefined);
  }

  /**
   * Makes the fencing watchdog spare the process groups that these processes of the VM `name` lead, even if they have
   * {@link FENCE_VARIABLE} in their environment.
   */
  async spare(name: string, processes: readonly ListedProcess[]): Promise<void> {
    for (const { pid, startTicks } of processes) await this.#list('spared', String(pid), startTicks);
    await this.#writeInstructions(name, 'spare', processes);
    await this.setFreezableRun(name, undefined);
    await this.#unlist('processes', name);
  }

  async unspare(pid: number): Promise<void> {
    await this.#unlist('spared', String(pid));
  }

  /**
   * Makes the watchdog freeze this run of a fenced VM. If `run` is undefined, the watchdog goes back to killing the
   * VM's processes.
   */
  async setFreezableRun(name: string, run: FreezableRun | undefined): Promise<void> {
    const before = this.#listed.get(join('freezes', name));
    const text =
      run === undefined
        ? undefined
        : `${run.pid} ${run.startTicks} ${run.id === '' ? '-' : run.id} ${hundredths(run.graceMs)}`;
    if (text === before) return;
    await (text === undefined ? this.#unlist('freezes', name) : this.#list('freezes', name, text));
    if (text === undefined) await this.remove(join(FROZEN, name));
  }

  /** The runs that are listed for freezing, by the names of their VMs. */
  *freezable(): Generator<readonly [string, FreezableRun]> {
    for (const [path, text] of this.#listed) {
      if (dirname(path) !== 'freezes') continue;
      const [pid, startTicks = '', id = '-', grace = 0] = text.split(' ');
      yield [basename(path), { pid: Number(pid), startTicks, id: id === '-' ? '' : id, graceMs: Number(grace) * 10 }];
    }
  }

  /** Records that n3xd has frozen a VM, `lateMs` after that was due. */
  async noteFreeze(name: string, pid: number, lateMs: number): Promise<void> {
    await this.write(join(FROZEN, name), String(pid));
    await this.write('froze', '');
    await appendFile(join(this.path, 'late'), `${name} ${hundredths(lateMs)}\n`);
  }

  /** Consumes the late freezes recorded since the last call, and returns the one with the longest delay. */
  async takeWorstLateFreeze(): Promise<LateFreeze | undefined> {
    const renaming = this.#files.rename(join(this.path, 'late'), join(this.path, 'late.1'));
    if ((await unlessMissing(renaming.then(() => true))) === undefined) return undefined;
    const lines = ((await this.read('late.1')) ?? '').split('\n').map((line) => line.split(' '));
    const all = lines.flatMap(([vm = '', time]) => (time === undefined ? [] : { vm, lateMs: Number(time) * 10 }));
    return all.sort((a, b) => b.lateMs - a.lateMs)[0];
  }

  /**
   * Makes the watchdog kill all VMs instead of freezing them, when it next fires. Returns whether it must fire again
   * for that.
   */
  async endFreezing(): Promise<boolean> {
    const names = [...this.freezable()].map(([name]) => name);
    if (names.length > 0) await this.remove('fired');
    for (const name of names) await this.setFreezableRun(name, undefined);
    return names.length > 0;
  }

  /** Whether the watchdog has frozen a VM since the last call, or one is still frozen. */
  async takeFreezes(): Promise<boolean> {
    const hasFrozen = await this.has('froze');
    await this.remove('froze');
    return hasFrozen || ((await unlessMissing(this.#files.readdir(join(this.path, FROZEN)))) ?? []).length > 0;
  }

  /** The directory with the notes of freezes. */
  get freezeNotes(): string {
    return join(this.path, FROZEN);
  }

  /**
   * When the watchdog stopped this process of a VM, on the boot clock. Undefined if it has not, and a user has. It writes
   * its note again at each look, and the link only once.
   */
  async frozenAtMs(name: string, pid: number): Promise<number | undefined> {
    const link = join(this.#otherDirectories.state, name, FROZEN_LINK);
    const notes = [
      ...((await this.read(join(FROZEN, name))) === String(pid) ? [join(this.path, FROZEN, name)] : []),
      ...((await unlessMissing(readlink(link), 'EINVAL')) === String(pid) ? [link] : []),
    ];
    const times = await Promise.all(notes.map(async (path) => (await unlessMissing(lstat(path)))?.mtimeMs ?? []));
    if (times.flat().length === 0) return undefined;
    return Math.max(0, bootMs() - Math.max(0, Date.now() - Math.min(...times.flat())));
  }

  /**
   * Thaws the process group of a VM, and the other processes of its run. Returns false when `untilMs` on the boot clock
   * or the deadline of the watchdog came first. A script searches for those processes, because on a busy host n3xd
   * would need longer than a lease. Rejects if the script hangs or cannot search.
   */
  async thaw(name: string, { id, pid }: Pick<FreezableRun, 'id' | 'pid'>, untilMs: number): Promise<boolean> {
    // The script also removes the notes of this freeze. If n3xd removed them later, they might be those of the next
    // freeze.
    const notes = [join(this.path, FROZEN, name), join(this.#otherDirectories.state, name, FROZEN_LINK)];
    // The script prints a line once the VM continues, and only then removes the notes. Their disk may hang, so wait
    // only for that line.
    const continued = Promise.withResolvers<true>();
    const ended = exec(this.gated([...THAW, String(hundredths(untilMs)), ...notes, String(pid), id]), {
      timeoutMs: THAW_TIMEOUT_MS,
      env: childEnvironment(this.environment),
      onOutput: (_chunk, stream) => stream === 'stdout' && continued.resolve(true),
    });
    const result = await Promise.race([continued.promise, ended]);
    if (result === true) return true;
    if (result.timedOut) throw new Error(`the search for its processes did not end within ${THAW_TIMEOUT_MS / 1000} s`);
    if (result.code === 2) throw new Error('grep could not search for its processes');
    return false;
  }

  /** Whether one of the lists has this entry: a unit's name, a VM's name, or a spared pid. */
  knows(list: 'units' | 'processes' | 'spared', entry: string): boolean {
    return this.#listed.has(join(list, entry));
  }

  async #list(list: string, entry: string, text: string): Promise<void> {
    const path = join(list, entry);
    this.#listed.set(path, text);
    await this.write(path, text);
  }

  async #unlist(list: string, entry: string): Promise<void> {
    this.#listed.delete(join(list, entry));
    await this.remove(join(list, entry));
  }

  /**
   * Writes the second copy of what to kill or spare, into the VM's state directory. Each line has the boot id, so that
   * a reboot invalidates it.
   */
  async #writeInstructions(name: string, what: 'kill' | 'spare', processes: readonly ListedProcess[]): Promise<void> {
    const boot = await bootId();
    // A line without an id applies to every fencing watchdog. That is the form for a membership without a name.
    const watchdogIdSuffix = this.id.includes('_') ? ` ${this.id}` : '';
    const lines = processes.map(({ pid, startTicks }) => `${what} ${pid} ${startTicks} ${boot}${watchdogIdSuffix}\n`);
    await replaceFile(this.#instructionsPath(name), 0o644, (file) => file.writeFile(lines.join('')));
  }

  #instructionsPath(name: string): string {
    return join(this.#otherDirectories.state, name, WATCHDOG_FILE);
  }

  /** The current deadline, in ms of the boot clock. Undefined when it does not exist. */
  async deadlineMs(): Promise<number | undefined> {
    const deadline = await this.read('deadline');
    return deadline === undefined ? undefined : Number(deadline) * 10;
  }

  /**
   * Sets an earlier deadline for the gate, and for a watchdog that is about to start. A running watchdog accepts only
   * later ones.
   */
  async bringForward(deadline: number): Promise<void> {
    const former = await this.read('deadline');
    if (former !== undefined && deadline < Number(former)) await this.write('deadline', String(deadline));
  }

  /** Whether any VM is registered. */
  hasListed(): boolean {
    return [...this.#listed.keys()].some((path) => !path.startsWith('spared'));
  }

  /** Removes the whole directory. */
  async delete(): Promise<void> {
    await rm(this.path, { recursive: true, force: true });
  }
}

function unitText(process: ListedProcess | undefined): string {
  return process === undefined ? '' : `${process.pid} ${process.startTicks}`;
}

/** Lines with pid and start time of the killed processes. */
async function readKilledLines(path: string): Promise<string[]> {
  const lines: string[] = [];
  // Read the files in order, the newer one first, because it may be renamed meanwhile.
  for (const file of KILLED_FILES) {
    try {
      lines.push(...(await readFile(join(path, file), 'utf8')).split('\n'));
    } catch (error) {
      if (!isMissing(error)) throw error;
    }
  }
  return lines.filter((line) => line !== '');
}
