/**
 * Defines the `context` verbs, and `login`, `logout` and `whoami`. A pin is the hash of a host's TLS key, which n3xctl
 * trusts instead of a CA.
 */
import { type Command, Option } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

const CONTEXT = ['<context>', 'name of the context'] as const;
const OPTIONAL_CONTEXT = ['[context]', 'name of the context (default: the current one)'] as const;
const URL = ['--url <url>', 'try this URL first, for example of a proxy or of ssh -L'] as const;
const CA_FILE = ['--ca-file <file>', 'check certificates against these CAs instead of pins'] as const;

function pinOption(): Option {
  return new Option('--pin <pin>', 'pin of the host at the URL, from "n3xctl whoami"').conflicts('caFile');
}

/** Adds `login`, `logout` and `whoami`. */
export function addLogin(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  add({
    name: 'login',
    description: 'log in with an invitation, and make its cluster the current context',
    examples: ['n3xctl login INVITATION', 'n3xctl login - --name lab --url https://localhost:7443'],
    notes: '"n3xctl user invite" creates the invitation. If the answer gets lost, repeat the command.',
    load: async () => (await import('./login.ts')).login,
  })
    .argument('<invitation>', 'the line that starts with n3xl1., or - for standard input')
    .option('--name <name>', 'name of the context (default: the name of the cluster)')
    .option(...URL)
    .option(...CA_FILE);
  add({
    name: 'logout',
    description: 'revoke your login, and remove its context',
    examples: ['n3xctl logout'],
    load: async () => (await import('./login.ts')).logout,
  });
  add({
    name: 'whoami',
    description: 'show your name and roles, and the URLs and pins of the cluster',
    aboutHosts: true,
    examples: ['n3xctl whoami'],
    load: async () => (await import('./whoami.ts')).whoami,
  });
}

export const addContexts = nounOf('context', 'choose between remote clusters', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'create',
    description: 'add a cluster that you reach with ssh or with an API key',
    examples: ['n3xctl context create home ssh://root@n1'],
    notes: `An https:// URL needs an API key, from N3X_TOKEN or standard input:
  n3xctl context create ci https://n1:7443 --pin PIN < key`,
    load: async () => (await import('./settings.ts')).add,
  })
    .argument('<name>', 'name of the new context')
    .argument('<url>', 'ssh://[USER@]HOST[:PORT][/SOCKET] or https://HOST:PORT[/PATH]')
    .addOption(pinOption())
    .option(...CA_FILE);
  add({
    name: 'list',
    description: 'list the contexts',
    examples: ['n3xctl context list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'use',
    description: 'make a context the current one',
    examples: ['n3xctl context use home'],
    load: async () => (await import('./verbs.ts')).use,
  }).argument(...CONTEXT);
  add({
    name: 'show',
    description: 'show a context, without its secret',
    examples: ['n3xctl context show home'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...OPTIONAL_CONTEXT);
  add({
    name: 'set',
    description: 'change the default project (--project) or the URL of a context',
    examples: ['n3xctl context set home --project shop', 'n3xctl context set home --url none'],
    notes: 'The value none removes a URL, pin or CA file. --project default removes the default project.',
    load: async () => (await import('./settings.ts')).set,
  })
    .argument(...OPTIONAL_CONTEXT)
    .option(...URL)
    .addOption(pinOption())
    .option(...CA_FILE);
  add({
    name: 'rename',
    description: 'rename a context',
    examples: ['n3xctl context rename home lab'],
    load: async () => (await import('./verbs.ts')).rename,
  })
    .argument(...CONTEXT)
    .argument('<name>', 'its new name');
  add({
    name: 'delete',
    description: 'delete a context from this machine; its API key stays valid',
    examples: ['n3xctl context delete home'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...CONTEXT);
  add({
    name: 'ca',
    description: 'print the certificates of the hosts, as a CA file for other programs',
    examples: ['n3xctl context ca > n3x-ca.pem'],
    load: async () => (await import('./whoami.ts')).ca,
  });
});
