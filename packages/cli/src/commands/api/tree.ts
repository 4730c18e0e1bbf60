/** Direct access to the HTTP API. */
import type { Command } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { verbsOf } from '../../verbs/verb.ts';

/** Adds the command `api` and its subcommand `api dial`. */
export function addApi(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  const api = add({
    name: 'api',
    description: 'send one request to the HTTP API, and print the answer',
    examples: ['n3xctl api GET /v1/vms', 'n3xctl api POST /v1/projects @project.json'],
    load: async () => (await import('./request.ts')).request,
  })
    .argument('<method>', 'GET, POST, PUT or DELETE')
    .argument('<route>', 'path and query')
    .argument('[body]', 'JSON, @FILE, or - for standard input');
  const addBelow = verbsOf(api, terminal);
  addBelow({
    name: 'dial',
    description: "connect standard input and output to this host's socket",
    examples: ['n3xctl api dial'],
    load: async () => (await import('./dial.ts')).dial,
  }).option('--multiplex', 'carry many connections; ssh:// contexts run this on the host');
}
