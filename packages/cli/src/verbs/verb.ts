/** Declares verbs: what users type, what help says, and the handler that runs. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Command, Option, type OptionValues } from 'commander';
import { Context, type GlobalOptions } from '../invocation/context.ts';
import { vmNameIn } from '../sdk/requests/project-name.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { type Action, acceptFlag, otherWords } from './spellings.ts';
import { unknownCommand } from './unknown-command.ts';

/** What a verb does. Arguments come in the order of the command line, flags by name. */
export type Handler<T> = (context: Context, args: readonly string[], options: T) => Promise<void>;

export interface Verb<T extends OptionValues> {
  readonly name: string;
  /** The common action that this verb performs, if its name differs. The words for that action become aliases. */
  readonly means?: Action;
  /** Whether its noun alone runs it. */
  readonly isDefault?: true;
  /**
   * The verb deletes or interrupts something. It therefore first prints which remote cluster it acts on.
   */
  readonly destructive?: true;
  /**
   * The verb starts work that outlasts the request, so it takes `--wait` and `--no-wait`. `until` completes the help
   * text "wait until ...", and `waits` makes waiting the default.
   */
  readonly work?: { readonly until: string; readonly waits?: true };
  /** The verb shows or changes hosts or the pins of their TLS keys, so it always refreshes the stored context. */
  readonly aboutHosts?: true;
  /** One line for help, starting with a verb. */
  readonly description: string;
  /** Whole command lines. Help shows them, and a test runs them. */
  readonly examples: readonly [string, ...string[]];
  /** For a verb with many options: those that `--help` shows first. Any other is in `--help-all`. */
  readonly common?: readonly string[];
  /** Further text for the verb's own help. */
  readonly notes?: string;
  /** Loads the handler, only when the verb runs: start-up stays short. */
  readonly load: () => Promise<Handler<T>>;
}

/** Adds a verb to its noun. Arguments and options go on the command that it returns. */
export type AddVerb = <T extends OptionValues>(verb: Verb<T>) => Command;

const DECLARED = new WeakMap<Command, Omit<Verb<OptionValues>, 'load'>>();
/** The nouns whose hooks are already installed. */
const NOUNS = new WeakSet<Command>();

/** The verbs that have got the hidden `--yes`. */
const CONSENTED = new WeakSet<Command>();

/** How a command was declared. Undefined for a noun. */
export function declarationOf(command: Command): Omit<Verb<OptionValues>, 'load'> | undefined {
  return DECLARED.get(command);
}

/**
 * Adds the hidden flags that users expect: `--watch`, `--yes` and `--json`. Only the verb that runs gets them, to keep
 * start-up short.
 */
function acceptUsualFlags(verb: Command): void {
  if (!DECLARED.has(verb)) return;
  const has = (flags: string) => verb.options.some((option) => option.flags.endsWith(flags));
  if (has('-f, --follow')) acceptFlag(verb, '--watch', 'follow');
  // A verb that runs a command gets neither of these, because that command may have such a flag itself.
  if (verb.registeredArguments.some((one) => one.name() === 'command')) return;
  // A verb with verbs of its own would take the flag away from them. For the manual, it is a word to search.
  if (!has('--yes') && verb.commands.length === 0 && verb.name() !== 'manual')
    acceptFlag(verb, '-y, --yes').on('option:yes', () => CONSENTED.add(verb));
  acceptFlag(verb, '--json', 'output', 'json');
}

function addWaiting(command: Command, until: string, waits: boolean): void {
  command
    .option('--wait', `wait until ${until}${waits ? ' (default)' : ''}`)
    .option('--no-wait', `return once the cluster has accepted it${waits ? '' : ' (default)'}`)
    .setOptionValueWithSource('wait', waits, 'default');
}

/** Makes the function that adds verbs to `noun`, which may be the program itself. */
export function verbsOf(noun: Command, terminal: Terminal): AddVerb {
  if (!NOUNS.has(noun)) {
    NOUNS.add(noun);
    noun.hook('preSubcommand', (_, verb) => acceptUsualFlags(verb));
    noun.on('command:*', ([word = '']: readonly string[]) => {
      throw unknownCommand(noun, word);
    });
  }
  return (verb) => {
    const { name, description, examples, notes, work, load } = verb;
    const command = noun.command(name, { isDefault: verb.isDefault === true }).description(description);
    DECLARED.set(command, verb);
    command.aliases(otherWords(name, verb.means));
    if (work !== undefined) addWaiting(command, work.until, work.waits === true);
    if (notes !== undefined) command.addHelpText('after', `\n${notes}`);
    command.addHelpText('after', `\nExamples:\n${examples.map((line) => `  ${line}`).join('\n')}`);
    return command.action(async () => {
      const run = await load();
      const context = new Context(terminal, {
        ...command.optsWithGlobals<GlobalOptions>(),
        ...(CONSENTED.has(command) && { yes: true }),
      });
      if (verb.destructive) context.announceCluster();
      try {
        await run(context, await argumentsOf(command, context), command.opts());
        context.warnOfExpiry();
      } catch (error) {
        const missing = missingVm(error);
        if (missing !== undefined) await (await import('./vm-or-set.ts')).refuseSet(context, missing, error);
        throw error;
      } finally {
        await context.refresh(verb.aboutHosts === true).finally(() => context.close());
      }
    });
  };
}

/** Returns the VM's name if `error` says that a VM was not found. That name may belong to a set. */
function missingVm(error: unknown): string | undefined {
  const { kind, name } = (error instanceof N3xError && error.code === ERROR_CODES.notFound && error.details) || {};
  return kind === 'vm' && typeof name === 'string' ? name : undefined;
}

/** The arguments as the API takes them: a VM or volume named without a project belongs to the selected one. */
function argumentsOf(command: Command, context: Context): Promise<readonly string[]> {
  const declared = command.registeredArguments;
  // Under `vm`, the first argument names a VM or a set, unless it is a path.
  const startsWithVmName = command.parent?.name() === 'vm' && declared[0]?.name() !== 'path';
  const texts = command.args.map(async (text, index) => {
    const argument = declared[Math.min(index, declared.length - 1)];
    // In `volume create [vm] [new]`, a single argument is the new volume, not a VM.
    if (declared[1]?.name() === 'new' && command.args.length === 1) return text;
    if (argument?.name() === 'volume') return (await import('./volume-reference.ts')).volumeRef(context, text);
    // Secrets are named within a project, just as VMs are.
    return ['vm', 'secret'].includes(argument?.name() ?? '') || (startsWithVmName && index === 0)
      ? vmNameIn(context.project, text)
      : text;
  });
  return Promise.all(texts);
}

/** The flag with which a user consents. */
export const YES = ['-y, --yes', 'do not ask'] as const;

/** An option that may be given several times. Its value is the list of what was given. */
export function repeated(flags: string, description: string): Option {
  return new Option(flags, `${description} (repeatable)`).argParser(collect);
}

function collect(value: string, earlier: readonly string[] | undefined): readonly string[] {
  return [...(earlier ?? []), value];
}
