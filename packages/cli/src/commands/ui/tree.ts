/** The verb `ui`. */
import type { Command } from 'commander';
import type { Terminal } from '../../output/terminal.ts';
import { verbsOf } from '../verb.ts';
import { PAGES } from './pages.ts';

/** Adds the verb. */
export function addUi(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'ui',
    description: 'open the web page of the cluster in your browser',
    examples: ['n3xctl ui', 'n3xctl ui vms/web', 'n3xctl ui --read-only --no-open --port 8420'],
    notes: `It serves the page on 127.0.0.1 until Ctrl-C. The page has your permissions.
Each link works once. Enter prints a new one. BROWSER chooses the browser.`,
    load: async () => (await import('./open.ts')).open,
  })
    .argument('[page]', `${PAGES.join(', ')}, vms/NAME, hosts/NAME or rollouts/NAME`)
    .option('--port <n>', 'the port on 127.0.0.1 (default: a free one)')
    .option('--no-open', 'only print the link')
    .option('--read-only', 'refuse changes, console input, values of secrets and backups');
}
