/**
 * Captures the console of a VM for n3xd. A helper process next to the VM forwards each byte as it arrives, so that a
 * login prompt appears before its line ends. The helper also keeps a log of limited size, whether or not n3xd runs.
 */
import { close, constants, open as openDescriptor, read, type Stats } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { promisify } from 'node:util';
import { lstat, O_PATH, open, readlink, realpath } from '../../../base/disk.ts';
import { FileRefused } from '../../../base/failure.ts';
import { exists, unlessCode, unlessGone, unlessMissing } from '../../../base/files.ts';
import { discard, putInPlace, unlessRefused } from '../../../base/guarded-files.ts';
import { inlineScript, scriptText } from '../../../base/inline-script.ts';
import { fileSize, readRange } from '../../../base/log-file.ts';
import { readRunner } from '../../microvm/runner.ts';
import { START_FILES } from '../../microvm/start-files.ts';

/** Log of a VM's console, in its state directory. The previous file has the suffix `.1`. */
export const CONSOLE_LOG = 'console.log';
/** The pipe that is the VM's standard input. */
export const CONSOLE_INPUT = 'console.in';
/** These hypervisors read their standard input only if it is a terminal. */
const NEED_TERMINAL: ReadonlySet<string> = new Set(['cloud-hypervisor', 'kvmtool']);
/** The pipe that is the VM's standard output. */
const CONSOLE_OUTPUT = 'console.out';
/** The most that a pipe holds by default: 16 pages of 64 KiB (pipe(7)). */
const PIPE_BYTES_MAX = 1_048_576;
/** Bytes at the end of a run's console that are searched for a readiness pattern. */
const CONSOLE_TEXT_BYTES = 262_144;

/** The script that starts a VM's program with its console redirected. */
const START_SCRIPT = inlineScript(new URL('console.sh', import.meta.url));
/** The helper that writes the log. */
const LOG_SCRIPT = scriptText(new URL('console-keep.sh', import.meta.url));

/** The command that starts a VM's program and captures its console. */
export function withConsole(directory: string, command: readonly string[]): [string, ...string[]] {
  return [...START_SCRIPT, join(directory, CONSOLE_OUTPUT), LOG_SCRIPT, ...command];
}

/**
 * Call this before each start. Moves the last log aside, so that old output is not taken for new. Removes a log that is
 * not a regular file, and an input that is not a pipe. Drops the keys that no guest has read.
 */
export async function beginConsole(directory: string): Promise<void> {
  const path = join(directory, CONSOLE_LOG);
  const log = await unlessMissing(lstat(path));
  if (log?.isFile() && log.size > 0) await unlessMissing(putInPlace(path, `${path}.1`));
  else await discard(path);
  const input = join(directory, CONSOLE_INPUT);
  const pipe = await unlessMissing(lstat(input));
  if (pipe !== undefined) await (isPipe(pipe) ? dropUnreadInput(directory) : discard(input));
}

/** An open console keeps the pipe's content between two runs. The next firmware would take it as a call for its menu. */
async function dropUnreadInput(directory: string): Promise<void> {
  const fd = await unlessRefused(unlessMissing(openInputPipe(directory, constants.O_NONBLOCK)));
  if (fd === undefined) return;
  try {
    await unlessCode(promisify(read)(fd, Buffer.alloc(PIPE_BYTES_MAX), 0, PIPE_BYTES_MAX, null), 'EAGAIN');
  } finally {
    await promisify(close)(fd);
  }
}

function isPipe(found: Stats): boolean {
  return found.isFIFO() && found.nlink === 1;
}

/**
 * Opens the console's input, and returns its descriptor. Rejects with `FileRefused` if it is not a pipe, or with a
 * system error.
 */
export async function openInputPipe(directory: string, flags = 0): Promise<number> {
  const path = join(directory, CONSOLE_INPUT);
  await using pathHandle = await open(path, O_PATH | constants.O_NOFOLLOW);
  if (!isPipe(await pathHandle.stat())) throw new FileRefused(path, "is not the pipe of the VM's console");
  // With O_RDWR, opening never waits for the guest, and writing never fails without a reader.
  return await promisify(openDescriptor)(`/proc/self/fd/${pathHandle.fd}`, constants.O_RDWR | flags);
}

/** Whether n3x captures the console of a process. It does not for processes started by others or by an early n3xd. */
export function isConsoleKept(directory: string, pid: number): Promise<boolean> {
  return hasOpen(pid, 1, directory, CONSOLE_OUTPUT);
}

/** Whether a process prints to a socket, as a unit does to the journal when n3x has not changed it. */
export async function printsToJournal(pid: number): Promise<boolean> {
  return (await unlessGone(readlink(`/proc/${pid}/fd/1`)))?.startsWith('socket:') === true;
}

/** Whether a process reads the console's input. */
export async function takesInput(directory: string, pid: number): Promise<boolean> {
  if (await hasOpen(pid, 0, directory, CONSOLE_INPUT)) return true;
  return (await hasTerminal(directory)) && (await isConsoleKept(directory, pid));
}

function hasTerminal(directory: string): Promise<boolean> {
  return exists(join(directory, START_FILES.terminal));
}

/** The console's input, or null if the VM cannot get any. Rejects like {@link openInputPipe}. */
export async function openInput(directory: string): Promise<Writable | null> {
  const { hypervisor = '' } = await readRunner(join(directory, 'booted'));
  if (NEED_TERMINAL.has(hypervisor) && !(await hasTerminal(directory))) return null;
  const fd = await unlessMissing(openInputPipe(directory, constants.O_NONBLOCK));
  // A socket waits while the pipe is full. A file stream would fail.
  return fd === undefined ? null : new Socket({ fd, readable: false });
}

/** Whether a process's descriptor `fd` is this file. */
async function hasOpen(pid: number, fd: number, directory: string, file: string): Promise<boolean> {
  try {
    return (await readlink(`/proc/${pid}/fd/${fd}`)) === join(await realpath(directory), file);
  } catch {
    // The process has ended, or may not be inspected. That counts as no.
    return false;
  }
}

/**
 * Returns the end of the console's log, from the offset `begin` unless that is too far back. Empty if the file is
 * refused as unsafe.
 */
export async function consoleEnd(directory: string, begin: number): Promise<string> {
  const path = join(directory, CONSOLE_LOG);
  const size = await fileSize(path);
  // If the log was truncated since then, read it from its start.
  const from = Math.max(size < begin ? 0 : begin, size - CONSOLE_TEXT_BYTES);
  return Buffer.from((await unlessRefused(readRange(path, from, CONSOLE_TEXT_BYTES))) ?? []).toString('utf8');
}
