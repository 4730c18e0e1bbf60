/** The verbs of the audit log. */

import type { Command } from 'commander';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { unknownCommand } from '../../verbs/unknown-command.ts';
import { verbsOf } from '../../verbs/verb.ts';

/** Adds the command `audit` and its subcommand `audit verify`. */
export function addAudit(program: Command, terminal: Terminal): void {
  const audit = verbsOf(
    program,
    terminal,
  )({
    name: 'audit',
    description: 'show who did what, and who was refused',
    examples: [
      'n3xctl audit --principal ops --since 1h',
      'n3xctl audit --action vm.delete --project shop',
      'n3xctl audit --refused -f -o json',
    ],
    notes: 'It shows all projects unless you give --project. The owner of a project must give it.',
    load: async () => (await import('./list.ts')).list,
  })
    .option('--principal <name>', 'only requests of this user and its keys, of key:NAME, or of socket')
    .option('--action <action>', 'only this action, like vm.create, or all actions on a kind, like vm')
    .option('--host <host>', 'only requests that this host received')
    .option('--search <words>', 'only lines that have all of these words')
    .option('--refused', 'only refused requests')
    .option('--since <time>', 'only lines since then: a duration like 2h, or a time like 2026-05-01T12:00')
    .option('--until <time>', 'only lines until then')
    .option('--lines <n>', 'how many of the last lines to print, up to 5000 (default: 100; 5000 with --since)')
    .option('-f, --follow', 'keep printing new lines');
  verbsOf(
    audit,
    terminal,
  )({
    name: 'verify',
    description: 'check that no host has altered its audit log',
    examples: ['n3xctl audit verify'],
    notes: 'It exits with 1 if it finds a problem, and with 8 if it could not check every host.',
    load: async () => (await import('./verify.ts')).verify,
  }).hook('preAction', () => {
    const [flag] = Object.keys(audit.opts());
    if (flag !== undefined) throw new UsageError(`audit verify always checks the whole log: leave out --${flag}`);
  });
  // A word after `audit` is a mistyped verb. This setting comes last, because `verify` would otherwise inherit it.
  audit.allowExcessArguments().hook('preAction', (_, running) => {
    const [word] = audit.args;
    if (running === audit && word !== undefined) throw unknownCommand(audit, word);
  });
}
