/** Declares the `secret` verbs. */
import { type Command, Option } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

const SECRET = ['<secret>', 'name of the secret'] as const;
const VALUE_HELP = `The value comes from standard input, byte for byte, and has at most 64 KiB. A terminal asks for one line and hides it.
The value is never an argument, because other users can see those.`;

const UNTIL_RESTARTED = { until: 'the VMs that use it have restarted' };

/** Adds the argument and the flags of a verb that stores a value. */
function addValueFlags(command: Command): void {
  command
    .argument(...SECRET)
    // The verb rejects excess arguments itself, without echoing them: they may be the secret's value.
    .allowExcessArguments()
    .addOption(new Option('--random', 'generate a value of 64 hex digits').conflicts('file'))
    .option('--file <file>', 'read the value from a file')
    .addOption(
      new Option(
        '--on-change <mode>',
        'whether running VMs restart for this and later versions (new secrets: restart)',
      ).choices(['restart', 'none']),
    );
}

export const addSecrets = nounOf('secret', 'give passwords and keys to VMs and hosts', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  addValueFlags(
    add({
      name: 'create',
      description: 'create a secret',
      examples: ['n3xctl secret create db-password < password.txt'],
      notes: VALUE_HELP,
      load: async () => (await import('./verbs.ts')).create,
    }),
  );
  addValueFlags(
    add({
      name: 'set',
      description: 'give a secret a new value, or create it',
      work: UNTIL_RESTARTED,
      examples: [
        'n3xctl secret set db-password < password.txt',
        'n3xctl secret set session-key --random --project shop',
      ],
      notes: VALUE_HELP,
      load: async () => (await import('./verbs.ts')).set,
    }),
  );
  add({
    name: 'list',
    description: 'list the secrets of a project, without their values',
    examples: ['n3xctl secret list', 'n3xctl secret list -A -o wide'],
    load: async () => (await import('./verbs.ts')).list,
  }).option('-A, --all-projects', 'list the secrets of all projects');
  add({
    name: 'show',
    description: 'show who uses a secret, and which hosts can read it',
    examples: ['n3xctl secret show db-password'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...SECRET);
  add({
    name: 'get',
    description: 'print the value of a secret',
    examples: ['n3xctl secret get db-password > password.txt'],
    load: async () => (await import('./verbs.ts')).get,
  }).argument(...SECRET);
  addValueFlags(
    add({
      name: 'rotate',
      description: 'replace the value of an existing secret with a different one',
      work: UNTIL_RESTARTED,
      examples: ['n3xctl secret rotate db-password < new.txt', 'n3xctl secret rotate session-key --random'],
      notes: VALUE_HELP,
      load: async () => (await import('./verbs.ts')).rotate,
    }),
  );
  add({
    name: 'exposed',
    description: 'list the secrets that a removed host could read',
    examples: ['n3xctl secret exposed'],
    load: async () => (await import('./verbs.ts')).exposed,
  });
  add({
    name: 'deliver',
    description: 'choose the hosts that get a secret as a file in /run/n3x/secrets',
    work: { until: 'only these hosts have the file' },
    examples: ['n3xctl secret deliver vpn-key n1 n2', 'n3xctl secret deliver vpn-key --none'],
    load: async () => (await import('./verbs.ts')).deliver,
  })
    .argument(...SECRET)
    .argument('[host...]', 'hosts that replace the present ones')
    .option('--all', 'all hosts, also future ones')
    .option('--none', 'no host');
  add({
    name: 'delete',
    description: 'delete a secret that no VM or BMC uses',
    destructive: true,
    work: { until: 'no host has its file' },
    examples: ['n3xctl secret delete db-password'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...SECRET);
  add({
    name: 'recovery-key',
    description: 'create the key that opens the secrets in backups, and print it once',
    examples: ['n3xctl secret recovery-key > recovery-key.txt'],
    load: async () => (await import('./verbs.ts')).recoveryKey,
  })
    .option('--recipient <recipient>', 'use your own age key: its public half, age1...')
    .option('--force', 'replace the present key; older backups still need the old one');
  add({
    name: 'unlock',
    description: 'open locked secrets with the recovery key',
    examples: ['n3xctl secret unlock < recovery-key.txt'],
    load: async () => (await import('./verbs.ts')).unlock,
  }).option('--file <file>', 'read the key from a file');
});
