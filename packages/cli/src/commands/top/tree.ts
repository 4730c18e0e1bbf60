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
    examples: ['n3xctl top', 'n3xctl top --host n2 --sort memory', 'n3xctl top web db --once', 'n3xctl top -o json'],
    notes: `On a terminal it keeps measuring. c, m, d, n and a sort; r reverses; arrow keys scroll; q quits.
For a VM, 100% is one core. For a host, it is all cores. Without a chosen project, it shows all that you may see.`,
    load: async () => (await import('./top.ts')).top,
  })
    .argument('[vm...]', 'only these VMs or sets')
    .option('--host <host>', 'only this host and its VMs')
    .option('-A, --all-projects', 'ignore the chosen project')
    .addOption(new Option('--sort <column>', 'order of the rows').choices(USAGE_ORDERS).default('cpu'))
    .option('--interval <duration>', 'time between updates', '2s')
    .option('--once', 'print once and exit, as in a pipe');
}
