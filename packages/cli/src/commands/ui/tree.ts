/** The verbs that open the web UI: `ui` and `vm screen`. */
import { type Command, Option } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { PAGES } from '../../ui/pages.ts';
import { type AddVerb, verbsOf } from '../../verbs/verb.ts';

/** Adds `ui`. */
export function addUi(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  const ui = add({
    name: 'ui',
    description: 'open the web UI of the cluster in your browser',
    examples: ['n3xctl ui', 'n3xctl ui vms/web', 'n3xctl ui --read-only --no-open --port 8420'],
    notes: `It serves the web UI on 127.0.0.1 until Ctrl-C. The web UI has your permissions.
Each link works once. Enter prints a new one. BROWSER chooses the browser.
For a bookmark or a phone, use "n3xctl user link".`,
    load: async () => (await import('./open.ts')).open,
  }).argument('[page]', `${PAGES.join(', ')}, vms/NAME, hosts/NAME, rollouts/NAME or follows/NAME`);
  withPageFlags(ui);
}

/** Adds `vm screen`, without its argument. */
export function addScreen(add: AddVerb): Command {
  const screen = add({
    name: 'screen',
    description: 'open the VNC console of an image-based VM in your browser',
    examples: ['n3xctl vm screen win', 'n3xctl vm screen win --listen win.sock'],
    notes: `It serves the web UI like "n3xctl ui", until Ctrl-C. If the VM is stopped, the web UI waits for its start.`,
    load: async () => (await import('./screen.ts')).screen,
  });
  const listen = new Option('--listen <path>', 'serve your own VNC viewer on a private Unix socket instead');
  return withPageFlags(screen).addOption(listen.conflicts(['port', 'open', 'readOnly']));
}

function withPageFlags(verb: Command): Command {
  return verb
    .option('--port <n>', 'the port on 127.0.0.1 (default: a free one)')
    .option('--no-open', 'only print the link')
    .option('--read-only', 'refuse changes, input to guests, values of secrets and backups');
}
