/** Declares verbs: what users type, what help says, and the handler that runs. */
import { type Command, Option, type OptionValues } from 'commander';
import { vmNameIn } from '../arguments/project-name.ts';
import { Context, type GlobalOptions } from '../context.ts';
import type { Terminal } from '../output/terminal.ts';
import { unknownCommand } from './unknown-command.ts';

/** Verbs that delete or interrupt something. They first name a remote cluster. */
const DESTRUCTIVE: ReadonlySet<string> = new Set([
  ...['delete', 'remove', 'clean', 'recreate-volumes', 'detach', 'release', 'leave', 'revoke', 'disable', 'break'],
  ...['stop', 'restart', 'scale', 'rollback', 'drain', 'abort', 'rekey', 'apply', 'restore', 'failover'],
]);
/** Verbs that show or change hosts and their pins. They always refresh the stored context. */
const ABOUT_HOSTS: ReadonlySet<string> = new Set(['whoami', 'remove', 'leave', 'rekey']);

/** What a verb does. Arguments come in the order of the command line, flags by name. */
export type Handler<T> = (context: Context, args: readonly string[], options: T) => Promise<void>;

/** One verb. */
export interface Verb<T extends OptionValues> {
  readonly name: string;
  /** One line for help, starting with a verb. */
  readonly description: string;
  /** Whole command lines. Help shows them, and a test runs them. */
  readonly examples: readonly [string, ...string[]];
  /** More for the verb's own help. */
  readonly notes?: string;
  /** Loads the handler, only when the verb runs: start-up stays short. */
  readonly load: () => Promise<Handler<T>>;
}

/** Adds a verb to its noun. Arguments and options go on the command that it returns. */
export type AddVerb = <T extends OptionValues>(verb: Verb<T>) => Command;

/** Makes the function that adds verbs to `noun`, which may be the program itself. */
export function verbsOf(noun: Command, terminal: Terminal): AddVerb {
  noun.on('command:*', ([word = '']: readonly string[]) => {
    throw unknownCommand(noun, word);
  });
  return ({ name, description, examples, notes, load }) => {
    const command = noun.command(name).description(description);
    if (notes !== undefined) command.addHelpText('after', `\n${notes}`);
    command.addHelpText('after', `\nExamples:\n${examples.map((line) => `  ${line}`).join('\n')}`);
    return command.action(async () => {
      const run = await load();
      const context = new Context(terminal, command.optsWithGlobals<GlobalOptions>());
      if (DESTRUCTIVE.has(name) && noun.name() !== 'context') context.nameCluster();
      try {
        await run(context, await argumentsOf(command, context), command.opts());
        context.warnOfExpiry();
      } finally {
        await context.refresh(ABOUT_HOSTS.has(name)).finally(() => context.close());
      }
    });
  };
}

/** The arguments as the API takes them: a VM or volume named without a project belongs to the selected one. */
function argumentsOf(command: Command, context: Context): Promise<readonly string[]> {
  const declared = command.registeredArguments;
  const isNamedFirst = command.parent?.name() === 'vm' && declared[0]?.name() !== 'path';
  const texts = command.args.map(async (text, index) => {
    const argument = declared[Math.min(index, declared.length - 1)];
    if (argument?.name() === 'volume') return (await import('./volume/reference.ts')).volumeRef(context, text);
    return ['vm', 'secret'].includes(argument?.name() ?? '') || (isNamedFirst && index === 0)
      ? vmNameIn(context.project, text)
      : text;
  });
  return Promise.all(texts);
}

/** An option that may be given several times. Its value is the list of what was given. */
export function repeated(flags: string, description: string): Option {
  return new Option(flags, `${description} (repeatable)`).argParser(collect);
}

function collect(value: string, earlier: readonly string[] | undefined): readonly string[] {
  return [...(earlier ?? []), value];
}
