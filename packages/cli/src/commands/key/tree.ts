/** Declares the `key` verbs, which manage API keys. */
import { Option } from 'commander';
import { USER_ROLES } from '../../sdk/requests/choices.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';
import { SCOPE_HELP, WHOLE_CLUSTER } from '../user/tree.ts';

export const addKeys = nounOf('key', 'manage the API keys of programs and people', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'create',
    description: 'create an API key for a program, and print it once',
    examples: ['n3xctl key create ci --role deploy --project shop --ttl 90d'],
    notes: SCOPE_HELP,
    load: async () => (await import('./verbs.ts')).create,
  })
    .argument('<name>', 'name of the new key')
    .addOption(new Option('--role <role>', 'role of the key').choices(USER_ROLES).makeOptionMandatory())
    .option(...WHOLE_CLUSTER)
    .option('--ttl <duration>', 'how long the key is valid, up to 3650d', '90d');
  add({
    name: 'list',
    description: 'list API keys, logins and invitations, without their secrets',
    examples: ['n3xctl key list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'revoke',
    description: 'revoke an API key, login or invitation',
    means: 'delete',
    destructive: true,
    examples: ['n3xctl key revoke ci', 'n3xctl key revoke ci --project shop', 'n3xctl key revoke 0102030405060708'],
    load: async () => (await import('./verbs.ts')).revoke,
  }).argument('<key-id>', 'its id, or the name of the key of a program');
});
