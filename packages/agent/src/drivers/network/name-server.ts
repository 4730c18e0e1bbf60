/** Runs a dnsmasq: the DNS and DHCP server for all networks of a host, or that of a view. It outlasts n3xd. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { HostNetworks } from '@n3x/core/ports/networks';
import { mkdir, rename, rm, writeFile } from '../../base/disk.ts';
import { type Exec, signalProcess } from '../../base/exec.ts';
import { readIfThere } from '../../base/files.ts';
import { HOST_EVENTS } from '../../base/kernel-events.ts';
import { nameServerOf } from './addresses.ts';
import { isPortFree } from './free-ports.ts';
import { type NameFiles, type NameServerSettings, nameFiles } from './names.ts';
import { hasResolved } from './resolved.ts';

const START_TIMEOUT_MS = 10_000;
const NAME_PORT = 53;
/** dnsmasq opens about ten sockets for each network, and a unit may open only 1,024 files by default. */
const OPEN_FILES_MAX = 65_536;
/**
 * The server is restarted when more reservations than this have ended. A reservation gives one MAC a fixed address.
 * dnsmasq keeps their leases, and holds at most 1,000.
 */
const ENDED_RESERVATIONS_MAX = 256;

/** The server in one directory. */
export class NameServer {
  readonly #directory: string;
  readonly #paths: Omit<NameServerSettings, 'isPortTaken'>;
  #isPortTaken = false;
  readonly #onEnded: () => void;
  #watched: { readonly pid: number; readonly cancel: () => void } | undefined;
  readonly #exec: Exec;
  readonly #unit: string | undefined;

  /** With `asUnit`, systemd runs the server, and restarts it after a crash even while n3xd is down. */
  constructor(directory: string, exec: Exec, asUnit: boolean, onEnded: () => void) {
    this.#onEnded = onEnded;
    this.#unit = asUnit ? `n3x-names-${createHash('sha256').update(directory).digest('hex').slice(0, 8)}` : undefined;
    this.#directory = directory;
    const inside = (name: string) => join(directory, name);
    this.#paths = {
      hosts: inside('hosts'),
      reservations: inside('reservations'),
      pid: inside('pid'),
      user: 'nobody',
    };
    this.#exec = exec;
  }

  /**
   * Updates the server's files for these networks, and starts, reloads or restarts it as needed. Rejects for as long as
   * it cannot run, or serves only DHCP.
   */
  async keep(networks: HostNetworks): Promise<void> {
    if (this.#isPortTaken) this.#isPortTaken = !(await canServeNames(networks));
    await this.#serve(networks);
    if (this.#isPortTaken)
      throw new Error('another program uses port 53, so guests get DHCP but no DNS: bind it to its own addresses');
  }

  /** Like {@link keep}, for the server of a view. */
  async keepView(
    filesOf: (paths: Omit<NameServerSettings, 'isPortTaken'>) => Pick<NameFiles, 'config' | 'hosts'>,
  ): Promise<void> {
    const files = filesOf(this.#paths);
    await mkdir(this.#directory, { recursive: true, mode: 0o755 });
    const isConfigChanged = await this.#write('config', files);
    const needsReload = await this.#write('hosts', files);
    const pid = await this.#pid();
    if (pid === undefined || isConfigChanged) {
      await this.#terminate();
      await this.#start();
    } else if (needsReload) signalProcess(pid, 'SIGHUP');
  }

  /** Writes the files, and reloads or restarts the server. If port 53 is taken, it starts it for DHCP only. */
  async #serve(networks: HostNetworks): Promise<void> {
    const files = nameFiles(networks, { ...this.#paths, isPortTaken: this.#isPortTaken }, await hasResolved());
    // The server's user must be able to read the files.
    await mkdir(this.#directory, { recursive: true, mode: 0o755 });
    const isConfigChanged = await this.#write('config', files);
    const hasStaleLeases = await this.#recordEndedReservations(files);
    const needsReload = [await this.#write('hosts', files), await this.#write('reservations', files)].includes(true);
    const pid = await this.#pid();
    if (pid !== undefined && !isConfigChanged && !hasStaleLeases) {
      if (needsReload) signalProcess(pid, 'SIGHUP');
      return;
    }
    await this.#terminate();
    await this.#write('former', { former: '' });
    try {
      await this.#start();
    } catch (error) {
      if (this.#isPortTaken || !/listening socket .*in use/.test(describeError(error))) throw error;
      // Guests still need their addresses.
      this.#isPortTaken = true;
      await this.#serve(networks);
    }
  }

  /**
   * Records the reservations that have ended since the server's start, in the file `former`. dnsmasq remembers their
   * leases, and would refuse such an address to the next guest. Returns whether it must be restarted to forget them.
   * Lookups fail during a restart.
   */
  async #recordEndedReservations({ reservations }: NameFiles): Promise<boolean> {
    const known = (await readOrEmpty(this.#paths.reservations)) + (await readOrEmpty(join(this.#directory, 'former')));
    const current = new Set(reservations.split('\n'));
    const former = [...new Set(known.split('\n'))].filter((line) => !current.has(line));
    await this.#write('former', { former: former.join('\n') });
    const macAndAddress = (line: string) => line.split(',', 2);
    const used = new Set([...current].flatMap(macAndAddress));
    // Restart if there are too many, or if a current reservation reuses a MAC or an address.
    return former.length > ENDED_RESERVATIONS_MAX || former.flatMap(macAndAddress).some((one) => used.has(one));
  }

  /** Ends the server, and removes its directory. */
  async stop(): Promise<void> {
    await this.#terminate();
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #start(): Promise<void> {
    // It checks its configuration and its addresses, and only then goes to the background.
    const server = ['dnsmasq', `--conf-file=${join(this.#directory, 'config')}`] as const;
    const errors = join(this.#directory, 'errors');
    await rm(errors, { force: true });
    const inUnit = [
      ...(['systemd-run', '--quiet', '--collect', '--no-ask-password', `--unit=${this.#unit}`] as const),
      '--description=n3x: names and addresses of guests',
      '--service-type=forking',
      // So a shutdown stops it after the guests, whose units are in this slice, and after n3xd, which would start it again.
      '--property=Before=n3xd.service system-microvm.slice',
      `--property=LimitNOFILE=${OPEN_FILES_MAX}`,
      ...['--property=Restart=on-abnormal', `--property=StandardError=file:${errors}`],
      ...server,
    ] as const;
    const { code, stderr, spawnError } = await this.#exec(this.#unit === undefined ? server : inUnit, {
      timeoutMs: START_TIMEOUT_MS,
    });
    if (code === 0) return void (await this.#pid());
    if (spawnError === 'ENOENT') throw new Error('n3xd does not find dnsmasq on this host: install it');
    const errorText = (await readOrEmpty(errors)) || stderr;
    const cause = errorText.trim().split('\n').at(-1) || `dnsmasq: exit code ${code}`;
    throw new Error(/in use/.test(cause) ? `${cause}: bind the other program to its own interfaces` : cause);
  }

  async #terminate(): Promise<void> {
    // Ignore a failure, because the unit may not exist.
    if (this.#unit !== undefined) await this.#exec(['systemctl', 'stop', this.#unit], { timeoutMs: START_TIMEOUT_MS });
    const pid = await this.#pid();
    if (pid === undefined) return;
    signalProcess(pid, 'SIGTERM');
    for (const end = performance.now() + START_TIMEOUT_MS; performance.now() < end;) {
      if ((await this.#pid()) !== pid) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    signalProcess(pid, 'SIGKILL');
  }

  /** The process of the server; undefined when it does not run. From now on, its end is reported. */
  async #pid(): Promise<number | undefined> {
    const pid = Number(await readOrEmpty(this.#paths.pid));
    if (!(pid > 1) || !(await readOrEmpty(`/proc/${pid}/cmdline`)).includes(this.#directory)) return undefined;
    if (this.#watched?.pid === pid) return pid;
    this.#watched?.cancel();
    this.#watched = { pid, cancel: HOST_EVENTS.ended(pid, this.#onEnded) };
    return pid;
  }

  /** Writes a file if its content has changed. Returns whether it has. */
  async #write<Name extends string>(name: Name, files: Readonly<Record<Name, string>>): Promise<boolean> {
    const path = join(this.#directory, name);
    if ((await readOrEmpty(path)) === files[name]) return false;
    await writeFile(`${path}.new`, files[name], { mode: 0o644 });
    await rename(`${path}.new`, path);
    return true;
  }
}

/** Whether port 53 is free on the address at which guests query DNS. */
async function canServeNames({ networks }: HostNetworks): Promise<boolean> {
  const address = networks.flatMap((network) => nameServerOf(network) ?? [])[0] ?? '127.0.0.1';
  const free = (['tcp', 'udp'] as const).map((protocol) => isPortFree({ protocol, address, port: NAME_PORT }));
  return (await Promise.all(free)).every(Boolean);
}

async function readOrEmpty(path: string): Promise<string> {
  return (await readIfThere(path)) ?? '';
}
