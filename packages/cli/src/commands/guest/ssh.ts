/** `vm ssh` and `vm exec`. Both end with ssh's exit code, which is the command's. */

import { shellWord } from '@n3x/core/base/shell-word';
import type { Context } from '../../invocation/context.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { signalExitCode } from '../../verbs/until-stopped.ts';
import { type LoginOptions, UNATTENDED_FLAGS, withLogin } from './login.ts';
import { start, waitForPrograms } from './programs.ts';
import { scriptLine } from './shell-text.ts';

export interface ExecOptions extends LoginOptions {
  readonly tty?: true;
  readonly stdin: boolean;
  readonly env?: readonly string[];
  readonly workdir?: string;
}

/** Runs ssh with the user's terminal, and throws `ExitWith` with ssh's exit code. */
async function runSsh(
  context: Context,
  [name = '', ...command]: readonly string[],
  options: LoginOptions,
  flags: readonly string[],
): Promise<void> {
  const { terminal } = context;
  const exitCode = await withLogin(context, name, options, async (login) => {
    // ssh ignores output that it cannot write, so a dump to a full disk would end with 0. Unless the output is a
    // terminal, n3xctl writes it instead.
    const output = terminal.stdout.isTTY === true ? 'inherit' : 'pipe';
    const program = start(terminal, 'ssh', login.argumentsFor(flags, command), {
      stdio: ['inherit', output, 'inherit'],
    });
    program.child.stdout?.pipe(terminal.stdout, { end: false });
    // A failed write ends n3xctl immediately. The command has not finished then, so that is no success.
    const onEarlyExit = () => {
      program.child.kill();
      process.exitCode ||= signalExitCode('SIGPIPE');
    };
    process.once('exit', onEarlyExit);
    const [code = 1] = await waitForPrograms(terminal, [program]).finally(() => process.off('exit', onEarlyExit));
    return code;
  });
  throw new ExitWith(exitCode);
}

/** `vm ssh NAME [-- COMMAND...]` */
export async function ssh(context: Context, args: readonly string[], options: LoginOptions): Promise<void> {
  const { stdin, stdout } = context.terminal;
  // At a terminal, give the command a pseudo-terminal, because it may be interactive.
  await runSsh(context, args, options, args.length > 1 && stdin.isTTY === true && stdout.isTTY === true ? ['-t'] : []);
}

/** Turns one `--env` into a shell `export`. A name without a value takes the value on this machine. */
function exportOf(context: Context, text: string): string {
  const [name = '', value = context.terminal.env[name]] = text.split(/=(.*)/s);
  if (!/^[A-Za-z_]\w*$/.test(name))
    throw new UsageError(`--env: "${name}" is not the name of a variable: write NAME=VALUE`);
  if (typeof value !== 'string') throw new UsageError(`--env: ${name} is not set here: write ${name}=VALUE`);
  return `export ${name}=${shellWord(value)}`;
}

/** `vm exec NAME -- PROGRAM [ARGUMENT...]` */
export async function exec(
  context: Context,
  [name = '', ...command]: readonly string[],
  options: ExecOptions,
): Promise<void> {
  const { workdir, env = [] } = options;
  if (workdir === '') throw new UsageError('--workdir is empty: name a directory of the guest');
  const script = [
    // Shells end with 126 when they cannot run a command.
    ...(workdir === undefined
      ? []
      : [`cd ${shellWord(workdir.startsWith('/') ? workdir : `./${workdir}`)} || exit 126`]),
    ...env.map((text) => exportOf(context, text)),
    'exec "$@"',
  ];
  const flags = [...UNATTENDED_FLAGS, options.tty === true ? '-tt' : '-T', ...(options.stdin ? [] : ['-n'])];
  await runSsh(context, [name, scriptLine(script.join('; '), command)], options, flags);
}
