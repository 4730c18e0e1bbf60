/** Declares the verbs for users and their roles. */
import { Argument, type Command, Option } from 'commander';
import { USER_ROLES } from '../../sdk/requests/choices.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

const USER = ['<user>', 'name of the user'] as const;
/** The flag for a role without a project. */
export const WHOLE_CLUSTER = ['--cluster', 'in the whole cluster, even if you have a default project'] as const;
/** Help about the scope of a role. */
export const SCOPE_HELP = `With --project the role applies to that project, and otherwise to the whole cluster.
If you have a default project, you must give --project or --cluster.
The roles admin and privileged can become root on the hosts.`;

function roleArgument(): Argument {
  return new Argument('<role>', 'the role').choices(USER_ROLES);
}

/** Adds the noun `user`. */
export const addUsers = nounOf('user', 'manage the people who use the cluster', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'invite',
    description: 'print an invitation for one login, and create the user if necessary',
    examples: ['n3xctl user invite ops --role admin', 'n3xctl user invite dev --role member --project shop'],
    notes: SCOPE_HELP,
    load: async () => (await import('./verbs.ts')).invite,
  })
    .argument(...USER)
    .addOption(new Option('--role <role>', 'also grant this role').choices(USER_ROLES))
    .option(...WHOLE_CLUSTER)
    .option('--ttl <duration>', 'how long the invitation is valid, up to 7d', '1h');
  add({
    name: 'link',
    description: 'print a link and a QR code that log one browser in to the web UI',
    examples: [
      'n3xctl user link ann --role admin',
      'n3xctl user link',
      'n3xctl user link --url https://n3x.example.org',
    ],
    notes: `It needs the remote API. "n3xctl key revoke" ends the link or its login.\n${SCOPE_HELP}`,
    load: async () => (await import('./link.ts')).link,
  })
    .argument('[user]', 'name of the user (default: you)')
    .addOption(
      new Option('--role <role>', 'also grant this role, and create the user if necessary').choices(USER_ROLES),
    )
    .option(...WHOLE_CLUSTER)
    .option('--ttl <duration>', 'how long the link is valid, up to 7d', '15m')
    .option(
      '--url <url>',
      "where the browser reaches a server (default: the cluster's virtual IP, or a host's address)",
    )
    .option('--no-qr', 'print no QR code');
  add({
    name: 'create',
    description: 'create a user without roles and API keys',
    examples: ['n3xctl user create monitoring'],
    load: async () => (await import('./verbs.ts')).create,
  }).argument('<name>', 'name of the new user');
  add({
    name: 'list',
    description: 'list the users and their roles',
    examples: ['n3xctl user list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  for (const [name, handler, description] of [
    ['show', 'show', 'show a user with roles and API keys'],
    ['disable', 'disable', 'stop all API keys of a user'],
    ['enable', 'enable', 'accept the API keys of a user again'],
    ['delete', 'remove', 'delete a user with all API keys'],
  ] as const) {
    const load = async () => (await import('./verbs.ts'))[handler];
    const harm = name === 'disable' || name === 'delete' ? ({ destructive: true } as const) : {};
    add({ name, description, ...harm, examples: [`n3xctl user ${name} dev`], load }).argument(...USER);
  }
});

/** Adds the noun `role`. */
export const addRoles = nounOf('role', 'show what the roles allow', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'list',
    description: 'list the roles',
    examples: ['n3xctl role list'],
    load: async () => (await import('./roles.ts')).list,
  });
  add({
    name: 'show',
    description: 'show the actions of a role',
    examples: ['n3xctl role show deploy'],
    load: async () => (await import('./roles.ts')).show,
  }).addArgument(roleArgument());
});

/** Adds `grant`, `revoke` and `can`. */
export function addGrants(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  for (const [name, description] of [
    ['grant', 'give a role to a user'],
    ['revoke', 'take a role from a user'],
  ] as const) {
    add({
      name,
      description,
      ...(name === 'revoke' && { destructive: true }),
      examples: [`n3xctl ${name} dev member --project shop`, `n3xctl ${name} dev viewer --cluster`],
      notes: SCOPE_HELP,
      load: async () => (await import('./roles.ts'))[name],
    })
      .argument(...USER)
      .addArgument(roleArgument())
      .option(...WHOLE_CLUSTER);
  }
  add({
    name: 'can',
    description: 'check whether you or another user may do an action',
    examples: ['n3xctl can vm.delete web', 'n3xctl can dev vm.create --project shop', 'n3xctl can key:ci host.list'],
    notes: 'The exit code is 0 for yes and 1 for no. "n3xctl role show admin" lists all actions.',
    load: async () => (await import('./roles.ts')).can,
  })
    .usage('[options] [user] <action> [name]')
    .argument('[user]', 'a user or key:NAME (default: you)')
    .argument('[action]', 'for example vm.create')
    .argument('[name]', 'the object')
    .option(...WHOLE_CLUSTER)
    .option('--ip <address>', 'the address that the request would come from, for policies');
}
