/**
 * A host as a separate machine: QEMU with its own kernel and disk. Its power can be cut, and it reboots as real
 * hardware does.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { groupFolders, processesOf } from '../control-group.ts';
import { CHECKOUT, type Files, PACKAGE, SEARCH_PATH } from '../host-root.ts';
import type { Command, MadeOf, Place } from '../made-of.ts';
import { must, run } from '../run-command.ts';
import { bootFirmware, bootKernel, makeKernel } from './boot.ts';
import { firmwareOf, ROOT_START } from './make-disk.ts';
import { switchCards } from './switch.ts';

const START = fileURLToPath(new URL('start.sh', import.meta.url));
/** Sends standard input to a socket and prints the answer. Perl is on every Debian, and without modules it starts fast. */
const RELAY = `socket(S, 1, 1, 0) && connect(S, pack("S a108", 1, $ARGV[0])) or die "$!\\n"; $| = 1;
select(S); $| = 1; print <STDIN>; select(STDOUT); print while <S>`;

/** What a lab's machines have in common: n3x as it is installed, the kernel, and the key for commands. */
export async function prepareMachines(directory: string): Promise<void> {
  await must([process.execPath, '--no-warnings', join(CHECKOUT, 'scripts/build.ts')]);
  await makeKernel(directory);
  await must(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(directory, 'key')]);
}

/** The paths of a file on this computer and in the machines. */
export interface CommonFile {
  readonly outside: string;
  readonly inside: string;
}

/** The directory in which machines have the files of {@link commonFile}. */
export const COMMON = join(PACKAGE, 'lib/n3x/common');

/** A file that all machines can read once they have booted. That is much faster than to send it. */
export function commonFile({ directory }: Place, name: string): CommonFile {
  return { outside: join(directory, 'common', name), inside: join(COMMON, name) };
}

/** The files that a machine's root has and a container's has not: the way in for commands, and a console with the kernel's messages. */
export async function machineFiles(directory: string): Promise<Files> {
  return {
    'root/.ssh/authorized_keys': await readFile(join(directory, 'key.pub'), 'utf8'),
    'etc/shells': '/bin/sh\n/bin/bash\n',
    'etc/systemd/system/lab-access.service': ACCESS,
    // The other devices have their nodes, and loading drivers for all features of the processor takes long.
    'etc/systemd/system/systemd-udev-trigger.service.d/lab.conf':
      '[Service]\nExecStart=\nExecStart=-udevadm trigger --action=add --subsystem-match=net --subsystem-match=block\n',
  };
}

/**
 * Commands come in over an interface in a separate network. So they work while the cable is out, and n3xd sees the same network as
 * in a container.
 */
const ACCESS = `[Unit]
Description=Commands from the lab
DefaultDependencies=no
After=systemd-tmpfiles-setup-dev.service
Conflicts=umount.target
[Service]
ExecStartPre=/usr/bin/ip netns add access
ExecStartPre=/usr/bin/ip link set access netns access
ExecStartPre=/usr/bin/ip -n access address add 10.0.2.15/24 dev access
ExecStartPre=/usr/bin/ip -n access link set access up
ExecStart=/usr/bin/ip netns exec access /usr/sbin/dropbear -F -E -s -r /etc/host-key
KillMode=process
`;
/** For the shell on the other end. */
function quote(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

export class Machine implements MadeOf {
  readonly #name: string;
  readonly #place: Place;
  readonly #boot: readonly string[] | undefined;

  /** `boot` has QEMU's arguments for a machine that the lab has not installed. */
  constructor(name: string, place: Place, boot?: readonly string[]) {
    this.#boot = boot;
    this.#name = name;
    this.#place = place;
  }

  get start(): Command {
    const { directory, group } = this.#place;
    const number = this.#name.slice(1);
    const fixed = [this.#name, directory, join(group, this.#name), CHECKOUT, process.execPath, number];
    fixed.push(...switchCards(this.#place, this.#name));
    if (this.#boot !== undefined) return ['env', 'SHARED_CACHE=always', 'sh', START, ...fixed, ...this.#boot];
    // Only a disk with a boot loader has variables of a firmware.
    const firmware = firmwareOf(join(directory, this.#name));
    if (!existsSync(firmware)) return ['sh', START, ...fixed, ...bootKernel(directory)];
    // Its clock counts instructions, so programs there do not run into their time limits when this machine is busy.
    return ['sh', START, ...fixed, ...bootFirmware(firmware), '-icount', 'shift=2'];
  }

  async process(): Promise<number | undefined> {
    for (const folder of groupFolders(join(this.#place.group, this.#name, 'machine'))) {
      const [pid] = await processesOf(folder);
      if (pid !== undefined) return pid;
    }
    return undefined;
  }

  async enter(command: Command, hasTerminal = false): Promise<Command> {
    if ((await this.process()) === undefined) throw new Error(`${this.#name} is off`);
    const inside = [
      'nsenter',
      '--target=1',
      '--mount',
      '--net',
      'env',
      '-i',
      '--chdir=/',
      'HOME=/root',
      'LANG=C.UTF-8',
    ];
    const words = [...inside, ...(hasTerminal ? ['TERM=xterm'] : []), SEARCH_PATH, ...command].map(quote);
    // Without the open connection it fails immediately.
    const connection = [
      '-F',
      'none',
      '-S',
      join(this.#place.directory, `${this.#name}.ssh`),
      '-o',
      'ProxyCommand=false',
    ];
    return ['ssh', ...connection, '-o', 'LogLevel=ERROR', hasTerminal ? '-t' : '-T', 'root@host', words.join(' ')];
  }

  async ask<T>(path: string, timeoutMs = 20_000): Promise<T> {
    const request = `GET ${path} HTTP/1.0\r\nn3x-timeout-ms: ${timeoutMs}\r\n\r\n`;
    const relay: Command = ['perl', '-e', RELAY, '/run/n3x/n3xd.sock'];
    const { stdout, stderr } = await run(await this.enter(relay), { timeoutMs, input: request });
    const [, status, body] = /^HTTP\S+ (\d+).*?\r\n\r\n(.*)$/s.exec(stdout) ?? [];
    if (status === '200' && body !== undefined) return JSON.parse(body) as T;
    throw new Error(`GET ${path}: ${status} ${(body ?? stderr).slice(0, 300)}`);
  }

  async read(path: string): Promise<string> {
    const { code, stdout, stderr } = await run(await this.enter(['cat', join('/', path)]));
    if (code !== 0) throw new Error(`${this.#name}: ${stderr.trim()}`);
    return stdout;
  }

  async write(files: Files): Promise<void> {
    const script = 'mkdir -p "$1" && cat >"$0"';
    for (const [path, input] of Object.entries(files)) {
      const file = join('/', path);
      const { code, stderr } = await run(await this.enter(['sh', '-c', script, file, dirname(file)]), { input });
      if (code !== 0) throw new Error(`${this.#name}: ${stderr.trim()}`);
    }
  }

  async remove(paths: readonly string[]): Promise<void> {
    const root = join(this.#place.directory, this.#name);
    const start = existsSync(firmwareOf(root)) ? ROOT_START : 0;
    // Mounted where nobody else sees it, and only as long as the shell runs.
    const script = 'mount -o "loop,offset=$1" "$0" /mnt; shift; cd /mnt; rm -rf -- "$@"; cd /; umount /mnt';
    await must(['unshare', '--mount', 'sh', '-ec', script, `${root}.img`, String(start), ...paths]);
  }
}
