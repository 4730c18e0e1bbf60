/** The verbs without a noun. */
import { type Command, Option } from 'commander';
import { EVENT_KINDS, SHELLS } from '../../sdk/requests/choices.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { commandNamed } from '../../verbs/spellings.ts';
import { unknownCommand } from '../../verbs/unknown-command.ts';
import { verbsOf } from '../../verbs/verb.ts';

/** Adds `events`. */
export function addEvents(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'events',
    description: 'show the history of the cluster',
    examples: ['n3xctl events --since 1h', 'n3xctl events -f --lines 0', 'n3xctl events --kind vm --name web'],
    notes: 'It shows all projects unless you give --project.',
    load: async () => (await import('./events.ts')).events,
  })
    .option('-f, --follow', 'keep printing new events')
    .option('--lines <n>', 'how many of the last events to print, up to 4096 (default: 100; all with --since)')
    .option('--since <time>', 'only events since then: a duration like 2h, or a time like 2026-05-01T12:00')
    .addOption(new Option('--kind <kind>', 'only events about this kind of object').choices(EVENT_KINDS))
    .option('--name <name>', 'only events about the object with this name');
}

/** Adds the verbs about n3xctl itself. */
export function addGeneral(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'version',
    description: 'show the versions of n3xctl and of the n3xd that answers',
    examples: ['n3xctl version'],
    load: async () => (await import('./version.ts')).version,
  });
  add({
    name: 'completion',
    description: 'print a completion script for your shell',
    examples: ['n3xctl completion bash', 'n3xctl completion zsh', 'n3xctl completion fish'],
    notes: `To load it:
  bash   source <(n3xctl completion bash)
  zsh    source <(n3xctl completion zsh)
  fish   n3xctl completion fish | source`,
    load: async () => (await import('./completion.ts')).completion,
  }).addArgument(program.createArgument('<shell>', 'your shell').choices(SHELLS));
  add({
    name: 'help',
    description: 'show the help of a command',
    examples: ['n3xctl help vm create'],
    load: async () => async (_context, words) => commandAt(program, words).outputHelp(),
  }).argument('[command...]', 'the command');
  program
    .command('__complete', { hidden: true })
    .argument('[word...]')
    .action(async (words: readonly string[]) => {
      const { complete } = await import('../../completion/complete.ts');
      await complete(program, terminal, words);
    });
}

function commandAt(program: Command, words: readonly string[]): Command {
  return words.reduce((command, word) => {
    const next = commandNamed(command, word);
    if (next === undefined) throw unknownCommand(command, word);
    return next;
  }, program);
}
