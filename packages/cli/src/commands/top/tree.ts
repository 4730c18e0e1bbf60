/** The verb `top`. */
import { type Command, Option } from 'commander';
import { USAGE_ORDERS } from '../../sdk/requests/choices.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { verbsOf } from '../../verbs/verb.ts';

/** Adds the verb. */
export function addTop(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'top',
    description: 'show the CPU, memory, disk and network use of hosts and VMs',
    examples: [
      'n3xctl top',
      'n3xctl top --host n2 --sort memory',
      'n3xctl top web db --once',
      'n3xctl top -o json',
      'n3xctl top web --since 24h',
      'n3xctl top --pool default --since 30d',
    ],
    notes: `On a terminal it keeps measuring. c, m, d, n and a sort; r reverses; arrow keys scroll; q quits.
For a VM, 100% is one core. For a host, it is all cores. Without a chosen project, it shows all that you may see.
--since prints averages and peaks instead. With it, -o wide and -o json list every step.`,
    load: async () => (await import('./top.ts')).top,
  })
    .argument('[vm...]', 'only these VMs or sets')
    .option('--host <host>', 'only this host and its VMs')
    .option('-A, --all-projects', 'ignore the chosen project')
    .addOption(new Option('--sort <column>', 'order of the rows').choices(USAGE_ORDERS).default('cpu'))
    .option('--interval <duration>', 'time between updates', '2s')
    .option('--since <time>', 'the history since then: a duration up to 31d, or a time like 2026-05-01T12:00')
    .option('--pool <pool>', 'with --since: only this pool')
    .option('--once', 'print once and exit, as in a pipe');
}
