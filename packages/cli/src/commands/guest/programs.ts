/** Runs ssh, ssh-keygen and tar on the user's computer. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { CommandFailure } from '../../output/error-report.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { printable } from '../../sdk/texts/printable.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { signalExitCode } from '../../verbs/until-stopped.ts';

/** Exit code of ssh for its own errors, such as a refused key (ssh(1)). */
export const SSH_FAILED = 255;
/** The package to suggest for each program that is missing. */
const PACKAGES = { ssh: 'OpenSSH', 'ssh-keygen': 'OpenSSH', tar: 'GNU tar or bsdtar' };
/** Characters that are kept of a program's messages. */
const KEPT_LENGTH = 600;

/** A started program. */
export interface Program {
  readonly child: ChildProcess;
  /** Its exit code. Rejects if it is not installed. */
  readonly ended: Promise<number>;
  /** The start of its standard error as one line, if that is a pipe. */
  said(): string;
}

/** Starts a program. `options.env` adds to the user's variables. */
export function start(
  { env, cwd }: Terminal,
  name: keyof typeof PACKAGES,
  args: readonly string[],
  options: SpawnOptions,
): Program {
  const child = spawn(name, args, { cwd, ...options, env: { ...env, ...options.env } });
  let stderr = '';
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(0, KEPT_LENGTH);
  });
  const ended = new Promise<number>((resolve, reject) => {
    child.once('error', (error: NodeJS.ErrnoException) => {
      const missing = `${name} not found: install ${PACKAGES[name]}`;
      reject(error.code === 'ENOENT' ? new CommandFailure(ERROR_CODES.invalid, missing, { cause: error }) : error);
    });
    child.once('close', (code, signal) => resolve(signal === null ? (code ?? 1) : signalExitCode(signal)));
  });
  return { child, ended, said: () => printable(stderr.trim().replaceAll(/[\r\n]+/g, '; ')) };
}

/**
 * Waits for the programs, and returns their exit codes. Meanwhile it forwards n3xctl's signals to them. Throws
 * `ExitWith` if a signal ended one.
 */
export async function waitForPrograms({ takeSignals }: Terminal, programs: readonly Program[]): Promise<number[]> {
  let signalled: number | undefined;
  const releaseSignals = takeSignals?.((signal) => {
    signalled = signalExitCode(signal);
    for (const { child } of programs) child.kill(signal);
  });
  try {
    const codes = await Promise.all(programs.map(({ ended }) => ended));
    // An exit code above 128 means that a signal ended the program.
    if (signalled !== undefined && codes.some((code) => code > 128)) throw new ExitWith(signalled);
    return codes;
  } finally {
    for (const { child } of programs) child.kill();
    releaseSignals?.();
  }
}
