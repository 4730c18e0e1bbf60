/** The parsers of the three programs of a build. They take a command line, and run nothing. */
import { join } from 'node:path';
import { Command, CommanderError } from 'commander';
import { type Build, terminal, words } from './verbs.ts';

/**
 * Gives the command tree of the program that a line begins with. `args` are the words after its name. Without them, the
 * tree has all verbs.
 */
export type Parsers = Readonly<Record<string, (args?: readonly string[]) => Command>>;

const PARSED = new Error('parsed');

/** A command and all commands below it. */
export function commandsOf(command: Command): Command[] {
  return [command, ...command.commands.flatMap(commandsOf)];
}

/** Makes a program throw in place of its work. */
function disarmed(program: Command): Command {
  return program.hook('preAction', () => {
    throw PARSED;
  });
}

/** The command tree of a program that `start` builds and would run at once. */
async function intercepted(start: () => Promise<unknown>): Promise<Command> {
  const { parseAsync } = Command.prototype;
  const programs: Command[] = [];
  Command.prototype.parseAsync = async function () {
    programs.push(this);
    return this;
  };
  try {
    await start();
  } finally {
    Command.prototype.parseAsync = parseAsync;
  }
  const [program] = programs;
  if (program === undefined) throw new Error('the program has parsed no command line');
  const ignore = (): void => undefined;
  for (const one of commandsOf(program)) one.exitOverride().configureOutput({ writeOut: ignore, writeErr: ignore });
  return disarmed(program);
}

/** The parsers of the sources in `root`. Call it once for each `root`. */
export async function parsersOf(root: string): Promise<Parsers> {
  const ctl: Build = await import(join(root, 'packages/cli/src/program.ts'));
  const sim: typeof import('../../packages/sim/src/program.ts') = await import(
    join(root, 'packages/sim/src/program.ts')
  );
  const n3xd = await intercepted(() => import(join(root, 'packages/agent/src/main.ts')));
  const simulator = await intercepted(() => sim.run([], { out: () => undefined, err: () => undefined }));
  return {
    n3xctl: (args) => disarmed(ctl.buildProgram(terminal(), args, args?.[0] === 'k3s' ? '-V' : undefined)),
    n3xd: () => n3xd,
    'n3x-sim': () => simulator,
  };
}

/** Why a line is refused. Undefined if it parses. */
export async function refusalOf(parsers: Parsers, line: string): Promise<Error | undefined> {
  const [name = '', ...args] = words(line);
  try {
    await parsers[name]?.(args).parseAsync(args, { from: 'user' });
    return new Error('it runs nothing');
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    // `--help` and `--version` end with the code 0.
    return error === PARSED || (error instanceof CommanderError && error.exitCode === 0) ? undefined : error;
  }
}
