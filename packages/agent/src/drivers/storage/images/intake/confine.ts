/**
 * Runs a program on an untrusted file, in a sandbox. An image can name any file of the host, and qemu-img would copy it
 * into the disk. So bubblewrap gives the program a root with only itself, its libraries, its input and its output, and
 * no network.
 *
 * n3xd's unit may not create namespaces, so under systemd a transient service starts the same sandbox. The sandbox
 * settings of systemd cannot replace it: if one of them cannot be applied, a service may run without it.
 */

import { randomUUID } from 'node:crypto';
import { isAbsolute, join, resolve } from 'node:path';
import { hasCapabilities } from '../../../../base/capabilities.ts';
import { chmod, realpath } from '../../../../base/disk.ts';
import { commandPath, exec, type RunOptions, type RunResult } from '../../../../base/exec.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { exists, unlessMissing } from '../../../../base/files.ts';
import type { Owner } from '../../../../base/owner.ts';
import { printable } from './refusals.ts';

/** Where the program finds its files. */
export const INPUT = '/input';
export const OUTPUT = '/output';

const MEMORY_BYTES = 2 ** 30;
const TASKS_MAX = 256;
/**
 * The uid in the sandbox, which neither distributions nor systemd give out. With `nobody`, other processes of that user
 * could look into the sandbox.
 */
const SANDBOX_UID = 65_533;
/** Time limit for a run that only starts a program, such as with `--help`. */
const START_MS = 60_000;
/** The package that contains a program, for the advice when it is missing. */
const PACKAGES: Readonly<Record<string, string>> = {
  bwrap: 'bubblewrap',
  e2fsck: 'e2fsprogs',
  resize2fs: 'e2fsprogs',
  prlimit: 'util-linux',
  setpriv: 'util-linux',
  unshare: 'util-linux',
  'qemu-img': 'qemu-utils',
};
/**
 * A shell script that runs its arguments, and kills its process group when standard input closes. So the service ends
 * when n3xd or systemd-run does.
 */
const KILL_ON_EOF = 'exec 3<&0; { read -r _ <&3; kill -KILL 0; } >/dev/null 2>&1 & exec "$@" 3<&- </dev/null';
/** A harmless warning that qemu-img always prints first in the sandbox. */
const DEV_NULL_WARNING = /^.*\/dev\/null for OFD lock probing.*/;

type Command = readonly [string, ...string[]];

/** What a program may use. Its files are made accessible to all users, so their directory must be private. */
export interface Confinement extends Pick<RunOptions, 'timeoutMs' | 'output' | 'onOutput'> {
  /** The file at {@link INPUT}. */
  readonly reads: string;
  /** The existing file at {@link OUTPUT}, and its largest size. */
  readonly writes?: { readonly path: string; readonly bytes: number };
  readonly signal: AbortSignal;
}

/** Returns the real path of a program in `PATH`. Throws if the host lacks it. */
async function findProgram(program: string): Promise<string> {
  for (const directory of commandPath().split(':').filter(isAbsolute)) {
    const path = await unlessMissing(realpath(join(directory, program)), 'EACCES');
    if (path !== undefined) return path;
  }
  const text = `the host lacks ${program}, which this image needs: install ${PACKAGES[program] ?? program}`;
  throw new DriverFailure('Unsupported', text, false);
}

/**
 * Returns the paths of a program, its loader and its libraries. With `LD_TRACE_LOADED_OBJECTS`, the loader lists them
 * and runs nothing (ld.so(8)).
 */
async function filesOf(program: string): Promise<string[]> {
  const { stdout } = await exec([program, '--version'], { env: { LD_TRACE_LOADED_OBJECTS: '1' }, timeoutMs: START_MS });
  return [program, ...stdout.split(/\s+/).filter(isAbsolute)];
}

/** What a sandbox has beside its program. */
interface Contents {
  /** Arguments of bubblewrap that add files and variables. */
  readonly setup: readonly string[];
  readonly fileBytesMax: number;
  /** Whom the program runs as, if n3xd is root. It has no capabilities, whoever that is. */
  readonly user: Owner;
}

/**
 * Starts bubblewrap in a new network namespace. In its own one, bubblewrap insists on setting up the loopback, for which
 * root needs `CAP_NET_ADMIN`. No confined program uses the loopback.
 */
async function withoutNetwork(bwrap: string, isRoot: boolean): Promise<string[]> {
  if (!isRoot || (await hasCapabilities(['CAP_NET_ADMIN']))) return [bwrap, '--unshare-net'];
  return [await findProgram('unshare'), '--net', bwrap];
}

/** The command that starts a program in the sandbox, without the program's arguments. */
async function sandboxCommand(name: string, { setup, fileBytesMax, user }: Contents): Promise<Command> {
  const isRoot = process.getuid?.() === 0;
  const program = await findProgram(name);
  const setpriv = await findProgram('setpriv');
  const files = new Set([...(await filesOf(program)), ...(isRoot ? await filesOf(setpriv) : [])]);
  // The folders that bubblewrap makes by itself may be closed to other users.
  const folders = new Set([...files].map((file) => resolve(file, '..')));
  const limits = [`--as=${MEMORY_BYTES}`, `--fsize=${fileBytesMax}`, '--core=0'];
  const changeUserArgs = [
    ...['--cap-add', 'CAP_SETUID', '--cap-add', 'CAP_SETGID', '--'],
    ...[setpriv, `--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups', '--inh-caps=-setuid,-setgid'],
  ];
  return [
    await findProgram('prlimit'),
    ...limits,
    // This limit counts all tasks of a user, so it fits only one who has no others.
    ...(isRoot && user.uid === SANDBOX_UID ? [`--nproc=${TASKS_MAX}`] : []),
    ...(await withoutNetwork(await findProgram('bwrap'), isRoot)),
    ...['--unshare-pid', '--unshare-ipc', '--unshare-uts', '--die-with-parent'],
    // Otherwise glibc reserves 64 MiB of the address space for each thread.
    ...['--clearenv', '--setenv', 'MALLOC_ARENA_MAX', '1'],
    ...['/etc', ...folders].flatMap((folder) => ['--dir', folder]),
    ...['/etc/ld.so.cache', ...files].flatMap((file) => ['--ro-bind-try', file, file]),
    ...setup,
    ...['--remount-ro', '/', '--chdir', '/'],
    ...(isRoot ? ['--cap-drop', 'ALL', ...(user.uid === 0 ? [] : changeUserArgs)] : ['--unshare-user']),
    '--',
    program,
  ];
}

/** Whether sandboxes must be started through systemd. */
async function needsService(): Promise<boolean> {
  return process.getuid?.() === 0 && (await exists('/run/systemd/system'));
}

/** Wraps a command so that it runs as a transient systemd service. */
function asService(command: Command): Command {
  const settings = [
    `MemoryMax=${MEMORY_BYTES}`,
    `TasksMax=${TASKS_MAX}`,
    'Nice=19',
    'OOMScoreAdjust=1000',
    'KillSignal=SIGKILL',
  ];
  return [
    'systemd-run',
    ...['--quiet', '--collect', '--no-ask-password', '--wait', '--pipe'],
    ...[`--unit=n3x-convert-${randomUUID()}`, '--description=n3x: work on an image'],
    // For other types, an end by SIGTERM counts as success.
    '--service-type=oneshot',
    ...settings.map((setting) => `--property=${setting}`),
    // Each `$` is doubled, because systemd would expand it as a variable.
    ...['/bin/sh', '-c', KILL_ON_EOF, 'sh', ...command].map((word) => word.split('$').join('$$')),
  ];
}

/** Returns the first line of a failed program's stderr, or otherwise how it ended. */
export function complaint({ stderr, spawnError, signal, code }: RunResult): string {
  return printable(
    stderr.replace(DEV_NULL_WARNING, '').trim().split('\n')[0] || (spawnError ?? signal ?? `exit code ${code}`),
  );
}

/**
 * Runs a program from `PATH` in the sandbox. The program must accept `--help`. Resolves when it has ended by itself,
 * with any exit code. Rejects when it is missing, is killed, or cannot be confined.
 */
export async function runConfined([name, ...args]: Command, confinement: Confinement): Promise<RunResult> {
  const { reads, writes, signal, ...options } = confinement;
  const isService = await needsService();
  const prefix = await sandboxCommand(name, {
    setup: ['--ro-bind', resolve(reads), INPUT, ...(writes ? ['--bind', resolve(writes.path), OUTPUT] : [])],
    fileBytesMax: writes?.bytes ?? 0,
    user: { uid: SANDBOX_UID, gid: SANDBOX_UID },
  });
  const run = async (words: readonly string[], runOptions: RunOptions) => {
    const command: Command = [...prefix, ...words];
    const lowPriority = { isBackground: true, isExpendable: true };
    const result = await exec(isService ? asService(command) : command, {
      ...runOptions,
      ...lowPriority,
      signal,
      stdin: 'open',
    });
    signal.throwIfAborted();
    return result;
  };
  await chmod(reads, 0o644);
  if (writes !== undefined) await chmod(writes.path, 0o666);
  const result = await run(args, options);
  if (result.code === 0) return result;
  if (result.timedOut) {
    const text = `${name} has not finished the image in ${options.timeoutMs / 60_000} minutes: check the host's disk`;
    throw new DriverFailure('ConversionFailed', text, false);
  }
  // The exit code does not show whether the sandbox or its program failed, so test the sandbox with `--help`.
  const trial = await run(['--help'], { timeoutMs: START_MS });
  if (trial.code !== 0) {
    const text = `the host cannot run ${name} in a sandbox (${complaint(trial)}): allow namespaces, or add a raw image`;
    throw new DriverFailure('Unsupported', text, trial.timedOut);
  }
  // An exit code above 128 means that a signal has killed the program in the sandbox.
  if (result.code === null || result.code > 128) {
    const text = `${name} was killed (${complaint(result)}): check the host's memory, or add a raw image`;
    throw new DriverFailure('ConversionFailed', text, true);
  }
  return result;
}

/** The disk of a guest that does not run. */
export interface GuestDisk {
  readonly path: string;
  readonly bytes: number;
  readonly isDevice: boolean;
  /** The user of its hypervisor. */
  readonly user: Owner;
}

/**
 * Runs a program from `PATH` in the sandbox, with a guest's disk at {@link OUTPUT}. The program has the user of the
 * hypervisor, so that the disk keeps its permissions. Rejects only when a program is missing.
 */
export async function runOnDisk(
  [name, ...args]: Command,
  { path, bytes, isDevice, user }: GuestDisk,
  { environment, timeoutMs }: { readonly environment: Readonly<Record<string, string>>; readonly timeoutMs: number },
): Promise<RunResult> {
  const variables = Object.entries(environment).flatMap((entry) => ['--setenv', ...entry]);
  const setup = [...variables, isDevice ? '--dev-bind' : '--bind', path, OUTPUT];
  const command: Command = [...(await sandboxCommand(name, { setup, fileBytesMax: bytes, user })), ...args];
  return await exec((await needsService()) ? asService(command) : command, { timeoutMs, stdin: 'open' });
}
