/**
 * Makes the boot loader start a system for a single trial boot. The boot loader clears that choice before it starts the
 * system, so whatever happens then, the next boot starts the previous system. systemd-boot, GRUB and n3x's boot servers
 * can do that.
 */

import { join } from 'node:path';
import { z } from 'zod';
import { readFile, realpath, stat, statfs } from '../../base/disk.ts';
import { childEnvironment, type Exec, type RunResult } from '../../base/exec.ts';
import { exists, isMissing } from '../../base/files.ts';
import { netboots, type SystemPlaces, switcherOf, textOf } from './places.ts';
import { whatWentWrong } from './units.ts';

const CALL_TIMEOUT_MS = 30_000;
/**
 * File systems that GRUB can write to, by their numbers in statfs(2): ext, FAT, XFS. On others it could not clear the
 * one-time entry.
 */
const GRUB_WRITABLE_TYPES = [0xef53, 0x4d44, 0x58465342];
/** The EFI variable that names systemd-boot's default entry (systemd's Boot Loader Interface). */
const DEFAULT_VARIABLE = 'LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f';

/** NixOS's own installers. Only these are known to put the system of another profile into the menu. */
const INSTALLERS = ['install-systemd-boot.sh', 'install-grub.sh'];

const entriesSchema = z.array(
  z.looseObject({
    id: z.string().optional(),
    /** Where the entry's partition is mounted. */
    root: z.string().optional(),
    version: z.string().optional(),
    options: z.string().optional(),
    isDefault: z.boolean().optional(),
  }),
);
type Entries = z.infer<typeof entriesSchema>;

/** A boot loader that can start a system once. */
export interface BootLoader {
  readonly name: 'systemd-boot' | 'GRUB' | 'netboot';
  /** Whether a boot starts `system` unless another entry is chosen. */
  startsByDefault(system: string): Promise<boolean>;
  /** Makes the next boot start `system`, and the one after it the default again. Rejects when that is not certain. */
  startOnce(system: string): Promise<void>;
}

/** What the classes for systemd-boot and GRUB need. */
interface Host {
  readonly places: SystemPlaces;
  readonly exec: Exec;
}

/** The boot loader that starts `system` by default; otherwise why n3x cannot use it, as the end of a sentence. */
export async function findBootLoader(host: Host, system: string): Promise<BootLoader | string> {
  // For a host that boots from the network there is nothing to do: n3xd has requested the trial boot through the
  // cluster's log before the activation began.
  if (await netboots(system)) return { name: 'netboot', startsByDefault: netboots, startOnce: () => Promise.resolve() };
  for (const loader of [new SystemdBoot(host), new Grub(host)]) {
    if (await loader.startsByDefault(system)) return (await loader.problem()) ?? loader;
  }
  return 'neither systemd-boot nor GRUB starts this host with its present system by default';
}

/** The program that writes the boot menu of a system, without its hash: `install-grub.sh`. Undefined when unknown. */
async function installerOf(system: string): Promise<string | undefined> {
  const text = await readFile(switcherOf(system), 'latin1');
  return /INSTALL_BOOTLOADER\W{1,4}\/nix\/store\/[0-9a-z]{32}-([\w.+-]+)/.exec(text)?.[1];
}

/** Why the boot menu would get no entry for a trial of `system`, as the end of a sentence. Undefined if it would. */
export async function externalInstallerProblem(system: string): Promise<string | undefined> {
  const installer = (await netboots(system)) ? undefined : await installerOf(system);
  if (installer === undefined || INSTALLERS.includes(installer)) return undefined;
  return `its boot menu comes from an external installer (${installer}), as with lanzaboote`;
}

/**
 * Returns why no rollout may take a host to the system `to`, or undefined when it may. The boot loader must stay the
 * same: the installer of another one replaces it immediately, and a rollback would not restore it.
 */
export async function loaderChangeProblem(running: string, to: string): Promise<string | undefined> {
  if ((await netboots(running)) !== (await netboots(to)))
    return 'only one of the two systems boots from the network: delete this host, and install it again with "n3xctl host accept"';
  const before = await installerOf(running);
  const after = await installerOf(to);
  if (before === undefined || after === undefined || before === after) return undefined;
  return `the new system has another boot loader (${after}, not ${before}), which n3x could not roll back: run "nixos-rebuild boot --install-bootloader" on this host`;
}

/**
 * Cancels systemd-boot's one-time entry for the next boot. bootctl reports that entry as the default, so a search for
 * the boot loader after `startOnce` would otherwise find nothing.
 */
export async function clearOneShot(host: Host): Promise<void> {
  // A failure is ignored: a host without systemd-boot has no such entry.
  await runUnchecked(host, ['bootctl', 'set-oneshot', '']);
}

function runUnchecked({ places, exec }: Host, argv: readonly [string, ...string[]]): Promise<RunResult> {
  return exec(argv, { timeoutMs: CALL_TIMEOUT_MS, env: childEnvironment({ PATH: places.path }) });
}

async function runOrThrow(host: Host, argv: readonly [string, ...string[]]): Promise<string> {
  const result = await runUnchecked(host, argv);
  if (result.code !== 0) throw new Error(`${argv.slice(0, 2).join(' ')}: ${whatWentWrong(result)}`);
  return result.stdout;
}

/** Whether kernel options start this system. */
function startsSystem(options: string | undefined, system: string): boolean {
  return options?.split(/\s+/).includes(`init=${system}/init`) === true;
}

class SystemdBoot implements BootLoader {
  readonly name = 'systemd-boot';
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  async startsByDefault(system: string): Promise<boolean> {
    const entries = await this.#entries();
    return entries.some(({ isDefault, options }) => isDefault === true && startsSystem(options, system));
  }

  /**
   * Returns why a trial boot is unsafe: the system on trial might become the default. If nothing names a default,
   * systemd-boot takes the highest generation of any profile. A system on trial is generation 1 of its profile, so it
   * can only overtake another generation 1.
   */
  async problem(): Promise<string | undefined> {
    const { boot, efiVariables } = this.#host.places;
    const entry = (await this.#entries()).find(({ isDefault }) => isDefault === true);
    if (entry?.version?.startsWith('Generation 1 ') !== true) return undefined;
    const settings = (await textOf(join(entry.root ?? boot, 'loader/loader.conf'))) ?? '';
    // A pattern as the default means that the order of the entries decides, unless an entry is preferred.
    const isByOrder = /^default\s.*\*/m.test(settings) && !/^preferred\s/m.test(settings);
    if (!isByOrder || (await exists(join(efiVariables, DEFAULT_VARIABLE)))) return undefined;
    return 'systemd-boot has no fixed default, so it might start the new system again after a failure: run "nixos-rebuild boot" on this host with boot.loader.efi.canTouchEfiVariables = true, or first roll out a change that needs no reboot';
  }

  async startOnce(system: string): Promise<void> {
    const entry = (await this.#entries()).find(({ options }) => startsSystem(options, system));
    if (entry?.id === undefined) throw new Error('the boot menu has no entry for the new system');
    // Boot counting adds `+LEFT-DONE` to the file, but not to the entry's id.
    await runOrThrow(this.#host, ['bootctl', 'set-oneshot', entry.id.replace(/\+\d+(?:-\d+)?(?=\.conf$)/, '')]);
  }

  /** The boot menu. Empty when the host has another boot loader: bootctl fails then. */
  async #entries(): Promise<Entries> {
    const { code, stdout } = await runUnchecked(this.#host, ['bootctl', 'list', '--json=short']);
    return code !== 0 || stdout.trim() === '' ? [] : entriesSchema.parse(JSON.parse(stdout));
  }
}

/** Whether a directory is on LVM, a RAID or an encrypted disk. GRUB can only read those. */
async function isOnVirtualDisk(directory: string): Promise<boolean> {
  const { dev } = await stat(directory);
  // The encoding of device numbers in Linux: 12 bits of the major number, 20 bits of the minor one.
  const major = Math.floor(dev / 256) % 4096;
  const minor = (dev % 256) + Math.floor(dev / 2 ** 20) * 256;
  try {
    const device = await realpath(`/sys/dev/block/${major}:${minor}`);
    // A partition is in the directory of its disk.
    for (const kind of ['dm', 'md', '../dm', '../md']) if (await exists(join(device, kind))) return true;
  } catch (error) {
    // Some file systems have no block device.
    if (!isMissing(error)) throw error;
  }
  return false;
}

class Grub implements BootLoader {
  readonly name = 'GRUB';
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  get #directory(): string {
    return join(this.#host.places.boot, 'grub');
  }

  async startsByDefault(system: string): Promise<boolean> {
    // NixOS writes the default entry first.
    const first = (await this.#menu()).find(({ options }) => options !== undefined);
    return startsSystem(first?.options, system);
  }

  /** Returns why GRUB cannot start an entry just once without a person's help, or undefined if it can. */
  async problem(): Promise<string | undefined> {
    const text = (await textOf(join(this.#directory, 'grub.cfg'))) ?? '';
    if (/^\s*set superusers=/m.test(text)) return 'GRUB asks for a password before it starts anything but the default';
    const defaults = [...text.matchAll(/^\s*set default="?([^"\n]*)"?\s*$/gm)].map(([, entry]) => entry);
    const otherDefault = defaults.find((entry) => entry !== '0' && entry !== `\${next_entry}`);
    if (otherDefault !== undefined) return `boot.loader.grub.default is ${otherDefault}, and n3x only knows 0`;
    const { spawnError } = await runUnchecked(this.#host, ['grub-reboot', '--version']);
    if (spawnError !== undefined) return 'n3xd does not find grub-reboot: add GRUB to services.n3x.extraPackages';
    const { type } = await statfs(this.#directory);
    if (GRUB_WRITABLE_TYPES.includes(type) && !(await isOnVirtualDisk(this.#directory))) return undefined;
    return `GRUB cannot write to the disk of ${this.#directory}, so it would start the new system again after a failure`;
  }

  async startOnce(system: string): Promise<void> {
    const entry = (await this.#menu()).findLast(({ options }) => startsSystem(options, system));
    if (entry === undefined) throw new Error('the boot menu has no entry for the new system');
    await runOrThrow(this.#host, ['grub-reboot', `--boot-directory=${this.#host.places.boot}`, entry.path]);
    const saved = await runOrThrow(this.#host, ['grub-editenv', join(this.#directory, 'grubenv'), 'list']);
    if (!saved.split('\n').includes(`next_entry=${entry.path}`)) throw new Error('GRUB did not save the next entry');
  }

  /**
   * Returns the entries of the menu. `path` is the name by which GRUB finds one (`submenu>entry`), and `options` is its
   * kernel line.
   */
  async #menu(): Promise<{ readonly path: string; readonly options: string | undefined }[]> {
    const text = (await textOf(join(this.#directory, 'grub.cfg'))) ?? '';
    const entries: { path: string; options: string | undefined }[] = [];
    const openTitles: string[] = [];
    for (const line of text.split('\n').map((one) => one.trim())) {
      const title = /^(?:submenu|menuentry) "([^"]*)"/.exec(line)?.[1];
      if (title !== undefined) {
        openTitles.push(title);
        if (line.startsWith('menuentry')) entries.push({ path: openTitles.join('>'), options: undefined });
      } else if (line === '}') openTitles.pop();
      else if (/^(?:linux|module) /.test(line)) {
        const entry = entries.at(-1);
        if (entry !== undefined) entry.options ??= line;
      }
    }
    return entries;
  }
}
