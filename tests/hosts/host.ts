/** A host of a lab: systemd as its first process, its own address, n3xd as a service. */
import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
import { until } from '../e2e/until.ts';
import { groupFolders, processesOf } from './control-group.ts';
import { addressFiles, type Files, NETWORK_FILE, OTHER_PACKAGE, PACKAGE } from './host-root.ts';
import type { Command, MadeOf, Place } from './made-of.ts';
import { type Run, run } from './run-command.ts';

/** How long a host may take to boot or to go down on a busy machine, in ms. */
const BOOT_MS = 400_000;
/** What a reinstallation takes with it: what n3xd knew of itself, what Nix has built, what was written by hand. */
const GONE_WITH_SYSTEM = ['var/lib/n3x', 'nix', 'var/lib/n3x-nix', 'root/.cache', 'etc/n3x/guest.nix'];
/** Prints another id after each boot, also in a container. */
const BOOT_ID: Command = ['cat', '/proc/sys/kernel/random/boot_id'];

/** What systemd says of a unit. */
export type UnitProperties = Readonly<Record<string, string>>;

/** One host. It caches no answers, so several processes can use one lab. */
export class Host {
  readonly name: string;
  readonly #place: Place;
  readonly #of: MadeOf;

  constructor(name: string, place: Place, of: MadeOf) {
    this.name = name;
    this.#place = place;
    this.#of = of;
  }

  async isOn(): Promise<boolean> {
    return (await this.#of.process()) !== undefined;
  }

  /** Runs a program on the host, as root. Throws when the host is off. */
  async run(command: Command, options: { timeoutMs?: number; input?: string } = {}): Promise<Run> {
    return run(await this.enter(command), options);
  }

  /** The command that runs a command on the host, with this terminal if asked to. */
  enter(command: Command, hasTerminal?: boolean): Promise<Command> {
    return this.#of.enter(command, hasTerminal);
  }

  /** Runs a program that must succeed; gives what it printed. */
  async must(command: Command, options: { timeoutMs?: number } = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(command, options);
    if (code !== 0) throw new Error(`${this.name}: ${command.join(' ')}: exit ${code}: ${(stderr || stdout).trim()}`);
    return stdout;
  }

  /** Runs n3xctl as its user would. */
  ctl(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<Run> {
    return this.run(['n3xctl', ...args], options);
  }

  /** What n3xctl answers as JSON; throws with what it said when it fails. */
  async json<T>(args: readonly string[], options: { timeoutMs?: number } = {}): Promise<T> {
    return JSON.parse(await this.must(['n3xctl', ...args, '-o', 'json'], options)) as T;
  }

  /** What n3xd's API answers to a GET, without the cost of an n3xctl. */
  async ask<T>(path: string, timeoutMs?: number): Promise<T> {
    return this.#of.ask(path, timeoutMs);
  }

  /** Properties of a unit. */
  async unit(name: string, properties: readonly string[]): Promise<UnitProperties> {
    const printed = await this.must(['systemctl', 'show', `--property=${properties.join(',')}`, name]);
    const lines = printed.split('\n').filter((line) => line !== '');
    return Object.fromEntries(
      lines.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]),
    );
  }

  /** Waits until n3xd answers, in a cluster or not. */
  async answers(): Promise<void> {
    // One command that waits, since each look takes the processor of an emulated machine from n3xd.
    await this.run(['systemctl', 'start', 'n3xd.service'], { timeoutMs: BOOT_MS });
    await until(`n3xd of ${this.name} answers`, BOOT_MS, async () => {
      await this.ask('/v1/version');
      return true;
    });
  }

  /** Pid of n3xd as this host numbers it; 0 while n3xd does not run. */
  async daemonPid(): Promise<number> {
    return Number((await this.unit('n3xd.service', ['MainPID']))['MainPID']);
  }

  /** `systemctl start|stop|restart n3xd`, to its end. */
  async daemon(verb: 'start' | 'stop' | 'restart'): Promise<void> {
    await this.must(['systemctl', verb, 'n3xd.service'], { timeoutMs: BOOT_MS });
  }

  /** Sends n3xd a signal: SIGKILL ends it, SIGSTOP freezes it, SIGCONT lets it go on. */
  async signalDaemon(signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): Promise<void> {
    // systemd may be about to start it. Pid 0 would be whoever sends the signal.
    const pid = await until(`n3xd of ${this.name} runs`, BOOT_MS, async () => {
      const now = await this.daemonPid();
      return now > 0 && now;
    });
    await this.must(['kill', '-s', signal.slice(3), String(pid)]);
  }

  /** Pulls the network cable out, or puts it in again. */
  async cable(isIn: boolean): Promise<void> {
    const set = ['ip', 'link', 'set', `vb-${this.name}`, isIn ? 'up' : 'down'];
    const { code, stderr } = await run(['nsenter', `--target=${this.#place.namespaces}`, '--net', ...set]);
    if (code !== 0) throw new Error(`the cable of ${this.name}: ${stderr.trim()}`);
  }

  /** Its IPv4 address, as its settings have it. */
  async address(): Promise<string> {
    const text = await this.#of.read(NETWORK_FILE);
    const [, address] = /^Address=([0-9.]+)/m.exec(text) ?? [];
    if (address === undefined) throw new Error(`${this.name} has no address`);
    return address;
  }

  /** Gives it another address, as networkd does when its settings change. */
  async setAddress(address: string): Promise<void> {
    await this.write(addressFiles({ name: this.name, address }));
    await this.must(['networkctl', 'reload']);
    await this.must(['networkctl', 'reconfigure', 'host0']);
    await until(`${this.name} has ${address}`, BOOT_MS, async () =>
      (await this.must(['ip', '-4', 'address', 'show', 'dev', 'host0'])).includes(` ${address}/`),
    );
  }

  /**
   * Gives systemd a unit that starts n3xd from another place, as after an upgrade: the same build below another path. Called
   * again, back from the first place. n3xd is not restarted.
   */
  async switchBuild(): Promise<void> {
    const unit = 'etc/systemd/system/n3xd.service';
    const text = await this.#of.read(unit);
    const [from, to] = text.includes(`${OTHER_PACKAGE}/`) ? [OTHER_PACKAGE, PACKAGE] : [PACKAGE, OTHER_PACKAGE];
    await this.write({ [unit]: text.replaceAll(`${from}/`, `${to}/`) });
    await this.reloadUnits();
  }

  /** `systemctl daemon-reload`, as each change of a host's configuration does. */
  async reloadUnits(): Promise<void> {
    await this.must(['systemctl', 'daemon-reload']);
  }

  /** Text of a file, by its path below the root. */
  async read(path: string): Promise<string> {
    return this.#of.read(path);
  }

  /** Writes files below its root, and makes their folders. */
  async write(files: Files): Promise<void> {
    await this.#of.write(files);
  }

  /** Powers it on, and waits until systemd answers. */
  async boot(): Promise<void> {
    if (await this.isOn()) throw new Error(`${this.name} is on`);
    const console = openSync(join(this.#place.directory, `${this.name}.console`), 'a');
    const inside = [`--target=${this.#place.namespaces}`, '--net', '--mount', '--pid'];
    const child = spawn('nsenter', [...inside, ...this.#of.start], {
      stdio: ['ignore', console, console],
      detached: true,
      cwd: '/',
    });
    closeSync(console);
    child.unref();
    await this.up();
  }

  /** Waits until systemd has started what comes before services such as n3xd. */
  async up(): Promise<void> {
    await until(`${this.name} boots`, BOOT_MS, async () => {
      const { code } = await this.run(['systemctl', '--quiet', 'start', 'dbus.service'], { timeoutMs: BOOT_MS });
      return code === 0;
    }).catch(async (error: unknown) => {
      const said = await this.console();
      throw new Error(`${this.name} does not boot: ${said.trim().split('\n').slice(-5).join('\n')}`, { cause: error });
    });
  }

  /** All that it has said on its console. */
  async console(): Promise<string> {
    return readFile(join(this.#place.directory, `${this.name}.console`), 'utf8');
  }

  /** Cuts the host's power: no process of it runs when this returns. Everything they wrote stays, synced or not. */
  async crash(): Promise<void> {
    const process = await this.#of.process();
    if (process !== undefined) signalProcess(process, 'SIGKILL');
    await this.isOff();
  }

  /** Waits until none of its processes is left. */
  async isOff(): Promise<void> {
    await until(`${this.name} is off`, BOOT_MS, async () => {
      for (const folder of groupFolders(join(this.#place.group, this.name))) {
        if ((await processesOf(folder)).length > 0) return false;
        for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
          if (entry.isDirectory() && (await processesOf(join(entry.parentPath, entry.name))).length > 0) return false;
        }
      }
      return true;
    });
  }

  /** Shuts it down in order and boots it again. */
  async reboot(): Promise<void> {
    const before = await this.must(BOOT_ID);
    await this.must(['systemctl', 'reboot']);
    await until(`${this.name} goes down`, BOOT_MS, async () => (await this.must(BOOT_ID)) !== before);
    await this.up();
  }

  /** Shuts it down in order. */
  async powerOff(): Promise<void> {
    await this.must(['systemctl', 'poweroff']);
    await this.isOff();
  }

  /**
   * Installs it anew while it is off: its settings are the same, the disk with its VMs is kept, and its journal for whoever reads it.
   * `lost` are further paths from its root.
   */
  async reinstall(lost: readonly string[] = []): Promise<void> {
    await this.#of.remove([...GONE_WITH_SYSTEM, ...lost]);
  }
}
