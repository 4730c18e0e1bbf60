/** n3xctl as a function: arguments in, exit code out. */
import { nearest } from '@n3x/core/base/near-miss';
import { Command, CommanderError, Option } from 'commander';
import { ownVersion } from './commands/general/version.ts';
import { addCommands } from './commands/tree.ts';
import { OUTPUT_FORMATS } from './invocation/context.ts';
import { Interrupted, reportJson, reportOf, reportText } from './output/error-report.ts';
import { EXIT_CODE_MEANINGS, EXIT_CODES, ExitWith } from './output/exit-codes.ts';
import { UsageError } from './sdk/errors/usage-error.ts';
import type { Terminal } from './terminal/terminal.ts';
import { declareDeferred } from './verbs/deferred.ts';
import { HELP_LAYOUT, wantsAll } from './verbs/help.ts';
import { commandNamed } from './verbs/spellings.ts';
import { equivalentFlagOf, NEEDLESS_FLAGS, unknownCommand } from './verbs/unknown-command.ts';

const EXIT_CODE_HELP = EXIT_CODE_MEANINGS.map(([code, meaning]) => `  ${code}  ${meaning}`).join('\n');

/**
 * Throws if help is requested for an unknown verb. Otherwise Commander would answer `vm reboot --help` with the help of
 * `vm`, as if the verb existed. It runs as a hook that adds help text, so it returns an empty string.
 */
function assertKnownVerb(noun: Command): string {
  const [word = '-'] = noun.args;
  const takesArguments = noun.commands.length === 0 || noun.registeredArguments.length > 0;
  if (takesArguments || word.startsWith('-') || word === 'help' || commandNamed(noun, word) !== undefined) return '';
  throw unknownCommand(noun, word);
}

/** Builds the command tree: all of it, or as much as a command line with these `words` needs. */
export function buildProgram(terminal: Terminal, words?: readonly string[], versionFlags = '-V, --version'): Command {
  const program = new Command('n3xctl')
    .description('Control an n3x cluster from any of its hosts, or from your laptop.')
    .usage('[options] <command>')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => terminal.stdout.write(text),
      writeErr: (text) => terminal.stderr.write(text),
      // The error is thrown as well, and printed there in the form that was asked for.
      outputError: () => undefined,
      getOutHelpWidth: () => terminal.stdout.columns ?? 100,
      getErrHelpWidth: () => terminal.stderr.columns ?? 100,
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    })
    .configureHelp(HELP_LAYOUT)
    .option('--socket <path>', 'socket of n3xd (default: $N3X_SOCKET, a development cluster, /run/n3x/n3xd.sock)')
    .option('--context <context>', 'remote cluster (default: $N3X_CONTEXT; without a socket, the current context)')
    .addOption(new Option('-o, --output <format>', 'output format').choices(OUTPUT_FORMATS).default('table'))
    .option('--timeout <duration>', 'time limit, for example 30s (default: 15s; 15m with --wait)')
    .option('--stale', 'read the state of one host only, without a quorum; it may be out of date')
    .option('--project <project>', 'project of the VMs (default: $N3X_PROJECT, the context\'s project, or "default")')
    .option('--trace', 'print the ids of the traces that n3xd records')
    .option('--no-color', 'disable colors')
    .option('-q, --quiet', 'print only names, and no progress')
    .version(ownVersion(), versionFlags, 'show the version of n3xctl')
    .option('--help-all', 'show the help of a command with all its options')
    .addHelpText('beforeAll', ({ command }) => assertKnownVerb(command))
    .addHelpText('after', ({ command }) => (wantsAll(command) ? `\nExit codes:\n${EXIT_CODE_HELP}` : ''));
  addCommands(program, terminal, words);
  return program;
}

/**
 * Finds the command that the arguments name. Words that are not subcommands, such as options and their values, are
 * skipped.
 */
function namedCommand(program: Command, argv: readonly string[]): Command {
  let command = program;
  for (const word of argv) {
    if (word === '--') break;
    command = commandNamed(command, word) ?? command;
  }
  return command;
}

/**
 * Returns a hint for a usage error: the command's usage for missing or excess arguments, or advice on an unknown
 * option. Undefined if there is none.
 */
function usageHint(code: string, message: string, command: Command): string | undefined {
  const usage = command.createHelp().commandUsage(command);
  if (code === 'commander.excessArguments' && command.name() === 'migrate') return `usage: ${usage} --to HOST`;
  const argumentCodes = ['missingArgument', 'excessArguments', 'missingMandatoryOptionValue'];
  if (argumentCodes.some((one) => code === `commander.${one}`)) return `usage: ${usage}`;
  if (code !== 'commander.unknownOption') return undefined;
  const runsCommand = command.registeredArguments.some((argument) => argument.name() === 'command');
  const option = /'(.*)'/.exec(message)?.[1] ?? 'it';
  if (/^--cd-?rom\b/.test(option) && command.options.some(({ long }) => long === '--iso'))
    return '--iso IMAGE puts a CD-ROM in';
  const fileOption = command.options.find(({ long }) => long === `${option}-file`);
  if (fileOption !== undefined) return `put the value into a file, and name that with ${fileOption.long}`;
  if (!runsCommand) return ownersHint(option, command);
  return `if ${option} belongs to the command to run, write -- before that command: ${usage}`;
}

/** Returns a hint that names the verbs of the same noun that do have the option. */
function ownersHint(option: string, { parent }: Command): string | undefined {
  // Search the sibling commands. A command directly under the program belongs to no noun, so it gets no hint.
  const owners = (parent?.commands ?? []).filter(({ options }) => options.some(({ long }) => long === option));
  if (parent?.parent == null || owners.length === 0) return undefined;
  const names = owners.map((one) => `n3xctl ${parent.name()} ${one.name()}`);
  return `${option} is an option of ${names.join(', ')}`;
}

/** Converts Commander's error to a one-line `UsageError`, with a suggestion or hint where possible. */
function usageError(error: CommanderError, command: Command): UsageError {
  const [message = '', ...rest] = error.message.replace(/^error: /, '').split('\n');
  const isUnknown = error.code === 'commander.unknownOption';
  const flag = (isUnknown && /'([^=']*)/.exec(message)?.[1]) || '';
  const whyNeedless = NEEDLESS_FLAGS.get(`${command.parent?.name()} ${command.name()} ${flag}`);
  if (whyNeedless !== undefined) return new UsageError(`${message}: leave it out, because ${whyNeedless}`);
  const equivalentFlag = equivalentFlagOf(command, flag);
  if (equivalentFlag !== undefined) return new UsageError(`${message} (did you mean ${equivalentFlag}?)`);
  // Commander puts its own "(Did you mean ...?)" on the lines after the message.
  const suggestion = rest
    .join(' ')
    .replace(/^\((.*)\)$/, '$1')
    .trim();
  const lower = suggestion.charAt(0).toLowerCase() + suggestion.slice(1);
  const hint = usageHint(error.code, message, command);
  return new UsageError(suggestion === '' ? withSuggestion(message) : `${message} (${lower})`, hint);
}

/** Appends "did you mean" to Commander's message about an invalid choice. Returns other messages unchanged. */
function withSuggestion(message: string): string {
  const found = / argument '(.*)' is invalid\. Allowed choices are (.*)\.$/.exec(message);
  const near = found === null ? undefined : nearest(found[1] ?? '', (found[2] ?? '').split(', '));
  return near === undefined ? message : `${message.slice(0, -1)} (did you mean ${near}?)`;
}

/**
 * Appends `--help` if the arguments contain `--help-all`, because Commander shows help only for its own flag. The verb
 * `help` does not need it.
 */
function withHelpFlag(argv: readonly string[]): string[] {
  const end = argv.indexOf('--');
  const isAsked = argv.slice(0, end === -1 ? undefined : end).includes('--help-all');
  return isAsked && argv[0] !== 'help' ? argv.toSpliced(end === -1 ? argv.length : end, 0, '--help') : [...argv];
}

/** Runs one command line, without the names of the interpreter and the program. Gives the exit code; never rejects. */
export async function run(argv: readonly string[], terminal: Terminal): Promise<number> {
  // Global flags match anywhere in a line. So drop the global `--version` for `k3s`, whose verbs have their own.
  const program = buildProgram(terminal, argv, argv.includes('k3s') ? '-V' : undefined);
  let failure: unknown;
  try {
    await program.parseAsync(withHelpFlag(argv), { from: 'user' });
    return terminal.interrupted.aborted ? EXIT_CODES.interrupted : EXIT_CODES.done;
  } catch (error) {
    if (error instanceof ExitWith) return error.exitCode;
    if (error instanceof CommanderError) {
      if (error.exitCode === 0) return EXIT_CODES.done;
      // The help was printed because no verb was given: nothing is left to say.
      if (error.code === 'commander.help') return EXIT_CODES.usage;
      // The hint may name other verbs that have an option.
      declareDeferred(program);
      failure = usageError(error, namedCommand(program, argv));
    } else {
      failure = error;
    }
  }
  if (terminal.interrupted.aborted && !(failure instanceof Interrupted)) return EXIT_CODES.interrupted;
  const report = reportOf(failure);
  const json = program.getOptionValue('output') === 'json';
  terminal.stderr.write(json ? reportJson(report) : reportText(report));
  return report.exitCode;
}
