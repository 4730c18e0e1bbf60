/** Starts and signals the command that `lock run` runs while it holds a lock. */
import { type ChildProcess, spawn } from 'node:child_process';
import { ERROR_CODES } from '@n3x/core/base/errors';
import { CommandFailure } from '../../output/error-report.ts';
import { signalExitCode } from '../../verbs/until-stopped.ts';

/** Exit codes of a shell for a command that cannot be run, and for an unknown one. */
const CANNOT_RUN = 126;
const NO_SUCH_COMMAND = 127;

/** The command could not be started. */
export class StartFailure extends CommandFailure {
  readonly exitCode: number;

  constructor(command: string, cause: NodeJS.ErrnoException) {
    const missing = cause.code === 'ENOENT';
    super(ERROR_CODES.invalid, `${command}: ${missing ? 'command not found' : 'cannot be run'}`, { cause });
    this.exitCode = missing ? NO_SUCH_COMMAND : CANNOT_RUN;
  }
}

/**
 * A running command. It leads its own process group, so that a signal also reaches its descendants, unless they have
 * left the group.
 */
export class LockChild {
  readonly #child: ChildProcess;
  /** Its exit code, once it has ended. */
  readonly ended: Promise<number>;

  private constructor(child: ChildProcess) {
    this.#child = child;
    this.ended = new Promise((resolve) => {
      child.once('exit', (code, signal) => resolve(signal === null ? (code ?? 1) : signalExitCode(signal)));
    });
  }

  /** Starts a command with this process's standard streams. Rejects with {@link StartFailure}. */
  static async start(
    argv: readonly string[],
    env: Readonly<Record<string, string | undefined>>,
    cwd: string,
  ): Promise<LockChild> {
    const [command = '', ...args] = argv;
    const child = spawn(command, args, { env: { ...env }, cwd, stdio: 'inherit', detached: true });
    const started = new LockChild(child);
    await new Promise<void>((resolve, reject) => {
      child.once('spawn', resolve);
      child.once('error', (error) => reject(new StartFailure(command, error)));
    });
    return started;
  }

  /** Sends a signal to the whole process group. Returns false if the group has no process that may be signalled. */
  signal(signal: NodeJS.Signals): boolean {
    const { pid } = this.#child;
    if (pid === undefined) return false;
    try {
      return process.kill(-pid, signal);
    } catch (error) {
      // Every process of the group has ended, or belongs to another user.
      if (error instanceof Error && 'code' in error && (error.code === 'ESRCH' || error.code === 'EPERM')) return false;
      throw error;
    }
  }
}
