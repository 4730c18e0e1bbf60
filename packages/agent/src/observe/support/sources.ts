/** Reads the logs, units and processes of this host. Each function rejects with the reason if its source is missing. */

import { release } from 'node:os';
import { dirname, join } from 'node:path';
import { constants, open, readdir, readFile, realpath, stat } from '../../base/disk.ts';
import { exists } from '../../base/files.ts';
import { N3X_VERSION } from '../../base/version.ts';
import { run } from '../../drivers/network/programs.ts';
import { type Subject, textOf } from '../doctor/survey/subject.ts';

const JOURNAL_BYTES = 2 * 1_048_576;
const PROCESSES_MAX = 4096;

/** Drops the partial first line of a truncated text, because the tail of a secret there could not be recognised. */
function dropFirstLine(text: string): string {
  return text.replace(/^[^\n]*/, '[earlier lines are left out]');
}

/** The last lines of a file, up to `bytes`. A VM can write to its directory, so a link is refused. */
export async function endOfFile(path: string, bytes: number): Promise<string> {
  await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  const { size } = await file.stat();
  const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(size, bytes)), {
    position: Math.max(0, size - bytes),
  });
  const text = buffer.toString('utf8', 0, bytesRead);
  return size > bytes ? dropFirstLine(text) : text;
}

/** The log of n3xd: the file that it writes to, or the last day of its journal. */
export async function journal({ exec, config, running }: Subject): Promise<string> {
  const file = running === undefined ? join(dirname(config.file ?? '/'), 'n3xd.log') : '/proc/self/fd/2';
  if ((await exists(file)) && (await stat(file)).isFile()) return await endOfFile(await realpath(file), JOURNAL_BYTES);
  const argv = [
    'journalctl',
    '--quiet',
    '--no-pager',
    '--unit=n3xd.service',
    '--since=-24h',
    '--lines=20000',
    '--output=short-iso',
  ] as const;
  const { code, stdout } = await exec(argv, { timeoutMs: 6_000, keepBytes: JOURNAL_BYTES });
  if (code !== 0 || stdout === '') throw new Error('journalctl shows no lines of n3xd.service');
  return Buffer.byteLength(stdout) >= JOURNAL_BYTES ? dropFirstLine(stdout) : stdout;
}

/** Names and states of units. A description may be a command line, so it is left out. */
export async function units({ exec, root }: Subject): Promise<string> {
  if (!(await exists(join(root, 'run/systemd/system')))) throw new Error('this host does not run systemd');
  const text = await run(exec, [
    'systemctl',
    'list-units',
    '--all',
    '--plain',
    '--full',
    '--no-legend',
    'n3x*',
    'microvm*',
    'nix-*',
  ]);
  return text.replaceAll(/^((?:\S+ +){3}\S+).*/gm, '$1');
}

/** The processes, without their arguments and environment. */
export async function processes({ root }: Subject): Promise<string> {
  const fields = ['Pid', 'PPid', 'Uid', 'State', 'VmRSS', 'Threads', 'Name'];
  const lines = [fields.join('\t')];
  for (const pid of (await readdir(join(root, 'proc'))).filter((name) => /^\d+$/.test(name)).slice(-PROCESSES_MAX)) {
    // It may have ended by now. Threads of the kernel report no memory.
    const status = await readFile(join(root, 'proc', pid, 'status'), 'utf8').catch(() => '');
    if (status.includes('VmRSS:'))
      lines.push(fields.map((field) => new RegExp(`^${field}:\\s+([^\\s@]+)`, 'm').exec(status)?.[1]).join('\t'));
  }
  return `${lines.join('\n')}\n`;
}

/** Versions of n3x and of the software that it runs on. */
export async function versions({ exec, config, root }: Subject): Promise<Record<string, string>> {
  const versionOf = async (program: string) =>
    (await exec([program, '--version'], { timeoutMs: 5_000 })).stdout.split('\n')[0] || 'missing';
  const [nix, systemd] = await Promise.all([versionOf(config.nix.binary), versionOf('systemctl')]);
  const system = /^PRETTY_NAME="?([^"\n]*)/m.exec((await textOf(root, 'etc/os-release')) ?? '')?.[1] ?? 'unknown';
  return {
    n3xd: N3X_VERSION,
    node: process.version,
    kernel: release(),
    architecture: process.arch,
    system,
    nix,
    systemd,
  };
}
