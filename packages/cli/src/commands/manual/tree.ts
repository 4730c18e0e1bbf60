/** The verb `manual`. */
import type { Command } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { verbsOf } from '../../verbs/verb.ts';

/** Adds the verb. */
export function addManual(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'manual',
    description: 'read or search the manual',
    examples: ['n3xctl manual', 'n3xctl manual restore a VM', 'n3xctl manual docs/guides/alerts.md#n3xhostdown'],
    notes: `A page opens in your browser if there is one. Sections and search results are printed.
It needs no n3xd and no network. BROWSER chooses the browser, and PAGER the pager.`,
    load: async () => (await import('./show.ts')).manual,
  })
    .argument('[words...]', 'a page such as backups, a path that a message names, or words to search')
    // A flag of another command is a word to search.
    .allowUnknownOption()
    .option('--search', 'search, even if a page has this name')
    .option('--no-open', 'print the page instead of opening a browser');
}
