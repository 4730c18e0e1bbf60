/**
 * `vm copy`: copies files to or from a guest by running tar on both ends of an ssh connection. scp would need an sftp
 * server in the guest.
 */
import { existsSync, lstatSync, mkdirSync, mkdtempSync, realpathSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { FILES_CHANGED, NO_SUCH_PATH, RECEIVE, SEND } from './copy-scripts.ts';
import { type CopySize, measureSources, place, sanitiseFiles } from './local-files.ts';
import { type LoginOptions, UNATTENDED_FLAGS, withLogin } from './login.ts';
import { type Program, start, waitForPrograms } from './programs.ts';
import { scriptLine } from './shell-text.ts';

/**
 * Stops GNU tar from reading backslashes in names as escapes, and the tar of macOS from adding files for extended
 * attributes.
 */
const TAR_ENV = { TAR_OPTIONS: '--no-unquote', COPYFILE_DISABLE: '1' };
const PROGRESS_MS = 500;

/** A path in a guest. It begins with `/` or `./`, so no program takes it for a flag. */
interface GuestPath {
  readonly vm: string;
  readonly path: string;
}

/**
 * Parses `VM:PATH`. Returns undefined for a local path. As with scp, a slash before the first colon makes a path local.
 */
function guestPath(context: Context, text: string): GuestPath | undefined {
  const [, name, path = ''] = /^([a-z0-9][a-z0-9.-]*):(.*)$/s.exec(text) ?? [];
  if (name === undefined) return undefined;
  return {
    vm: vmNameIn(context.project, name),
    path: path.startsWith('/') ? path : `./${path.replace(/^~(\/|$)/, '')}`,
  };
}

/** The name of a source in the target directory. `.` means its content. */
function nameOf(path: string): string {
  return ['', '..'].includes(basename(path)) ? '.' : basename(path);
}

/**
 * Connects the output of one program to the input of another, shows the progress, and returns both exit codes. `total`
 * is the text after the number of bytes.
 */
async function pipeWithProgress(context: Context, from: Program, to: Program, total: string): Promise<number[]> {
  const { terminal } = context;
  const output = from.child.stdout;
  const input = to.child.stdin;
  from.child.stdin?.end();
  to.child.stdout?.resume();
  let bytes = 0;
  let hasDrawn = false;
  output?.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
  });
  // Ignore a broken pipe: the exit code of the receiver tells why it has stopped reading.
  if (input !== null) output?.pipe(input).on('error', () => input.destroy());
  to.child.once('close', (code) => (code === 0 ? output?.resume() : output?.destroy()));
  const timer = setInterval(() => {
    // The first bytes only fill buffers, while ssh may still ask for a passphrase.
    if (terminal.stderr.isTTY !== true || context.hidesProgress || bytes < 2 ** 20) return;
    hasDrawn = true;
    terminal.stderr.write(`\r\x1b[Kcopying: ${formatBytes(bytes)}${total}`);
  }, PROGRESS_MS);
  try {
    return await waitForPrograms(terminal, [from, to]);
  } finally {
    clearInterval(timer);
    if (hasDrawn) terminal.stderr.write('\r\x1b[K');
  }
}

/** One run of tar on each side. */
interface Transfer {
  readonly guest: GuestPath;
  /** The command for the guest. */
  readonly line: string;
  /** Arguments and directory of the local tar. */
  readonly tar: readonly string[];
  readonly cwd: string;
  /** The size of the sources. Set only for a copy to the guest. */
  readonly sends?: CopySize;
}

async function transfer(
  context: Context,
  options: LoginOptions,
  { guest, line, sends, ...local }: Transfer,
): Promise<void> {
  let problem: string | undefined;
  const code = await withLogin(context, guest.vm, options, async (login) => {
    const ssh = start(context.terminal, 'ssh', login.argumentsFor([...UNATTENDED_FLAGS, '-T'], [line]), {});
    const tar = start(context.terminal, 'tar', local.tar, { cwd: local.cwd, env: TAR_ENV });
    const codes = await (sends === undefined
      ? pipeWithProgress(context, ssh, tar, '')
      : pipeWithProgress(context, tar, ssh, ` of ${formatBytes(sends.bytes)}`));
    const sshCode = await ssh.ended;
    if (sshCode === FILES_CHANGED && sends === undefined && (await tar.ended) === 0) {
      context.warn([`files changed during the copy: ${ssh.said()}`]);
      return 0;
    }
    // Each side also complains when the other has failed, so only an exit code can tell the cause.
    const messages = [sshCode === 0 ? '' : ssh.said(), sshCode === NO_SUCH_PATH ? '' : tar.said()].filter(Boolean);
    if (codes.some((one) => one !== 0)) problem = messages.join('; ') || 'the connection broke';
    return sshCode;
  });
  if (problem === undefined) return;
  const message = `cannot copy ${sends === undefined ? 'from' : 'to'} ${guest.vm}:${printable(guest.path)}: ${problem}`;
  throw new N3xError(code === NO_SUCH_PATH ? ERROR_CODES.notFound : ERROR_CODES.driver, message);
}

async function upload(
  context: Context,
  options: LoginOptions,
  sources: readonly string[],
  guest: GuestPath,
): Promise<CopySize> {
  const names = sources.map(nameOf);
  const duplicateName = names.find((name, at) => name !== '.' && names.indexOf(name) < at);
  if (duplicateName !== undefined)
    throw new UsageError(`two sources have the name ${printable(duplicateName)}: copy them to different targets`);
  const realPaths = sources.map((path) => realpathSync(resolve(context.terminal.cwd, path)));
  const outermost = [...new Set(realPaths)].filter((path) => !realPaths.some((other) => path.startsWith(`${other}/`)));
  const sends = measureSources(outermost);
  // tar accepts an archive that breaks off between two files. So the archive ends with an empty marker directory, which
  // the guest looks for.
  const endMarker = realpathSync(mkdtempSync(join(tmpdir(), 'n3x-copy-')));
  try {
    const line = scriptLine(RECEIVE, [
      guest.path,
      endMarker,
      ...realPaths.flatMap((path, at) => [path, names[at] ?? '']),
    ]);
    const tar = ['-cf', '-', ...[...outermost, endMarker].map((path) => `.${path}`)];
    await transfer(context, options, { guest, line, tar, cwd: '/', sends });
    return sends;
  } finally {
    rmSync(endMarker, { recursive: true });
  }
}

async function download(context: Context, options: LoginOptions, guest: GuestPath, given: string): Promise<CopySize> {
  const absolute = resolve(context.terminal.cwd, given);
  const target = existsSync(absolute) ? realpathSync(absolute) : absolute;
  const existing = statSync(target, { throwIfNoEntry: false });
  if (existing?.isDirectory() === false && !existing.isFile()) {
    throw new UsageError(`${given} is not a file or directory: use n3xctl vm exec ${guest.vm} -- cat FILE`);
  }
  const isIntoDirectory = existing?.isDirectory() === true || given.endsWith('/');
  const name = nameOf(guest.path);
  const tempDirectory = mkdtempSync(join(realpathSync(isIntoDirectory ? target : dirname(target)), '.n3x-copy.'));
  try {
    // Unpack into a subdirectory, because an archive can change the mode of the directory that it is unpacked in.
    const cwd = join(tempDirectory, 'files');
    mkdirSync(cwd);
    const line = scriptLine(SEND, [name === '.' ? guest.path : dirname(guest.path), name]);
    await transfer(context, options, { guest, line, tar: ['-xof', '-', '--no-same-permissions'], cwd });
    const amount = sanitiseFiles(cwd);
    const arrived = lstatSync(join(cwd, name), { throwIfNoEntry: false });
    if (arrived === undefined || arrived.isSymbolicLink())
      throw new UsageError(`${guest.vm}:${guest.path} is not a file or directory`);
    place(join(cwd, name), isIntoDirectory ? join(target, name) : target);
    return amount;
  } finally {
    sanitiseFiles(tempDirectory);
    rmSync(tempDirectory, { recursive: true });
  }
}

async function copyInOrOut(
  context: Context,
  options: LoginOptions,
  sources: readonly string[],
  target: string,
): Promise<CopySize> {
  const to = guestPath(context, target);
  const [from] = sources.flatMap((text) => guestPath(context, text) ?? []);
  if (from === undefined) {
    if (to !== undefined) return await upload(context, options, sources, to);
    throw new UsageError('no path is in a guest: write VM:PATH or PROJECT.VM:PATH, for example web:/srv');
  }
  if (to !== undefined)
    throw new UsageError('source and target are both in a guest: copy in two steps, or write ./ before a local name');
  if (sources.length > 1) throw new UsageError('a copy from a guest has one source: name one file or directory');
  return await download(context, options, from, target);
}

/** Converts an error of the local file system to a one-line `N3xError`. Other errors are returned unchanged. */
function toReadableError(error: NodeJS.ErrnoException): Error {
  if (error.path === undefined || error.errno === undefined) return error;
  const path = printable(error.syscall === 'mkdtemp' ? dirname(error.path) : error.path);
  const message = `${path}: ${getSystemErrorMap().get(error.errno)?.[1] ?? error.code}`;
  return new N3xError(error.code === 'ENOENT' ? ERROR_CODES.notFound : ERROR_CODES.driver, message);
}

/** `vm copy SOURCE... TARGET` */
export async function copy(context: Context, args: readonly string[], options: LoginOptions): Promise<void> {
  if (args.length < 2 || args.includes(''))
    throw new UsageError('name a source and a target, for example: n3xctl vm copy ./site web:/srv');
  const sources = args.slice(0, -1);
  const target = args.at(-1) ?? '';
  const { files, bytes } = await copyInOrOut(context, options, sources, target).catch((error: Error) => {
    throw toReadableError(error);
  });
  const text = () =>
    `copied ${files} ${files === 1 ? 'file' : 'files'} (${formatBytes(bytes)}) to ${printable(target)}\n`;
  await context.show({ sources, target, files, bytes }, { names: [], text });
}
