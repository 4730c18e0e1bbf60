/** Declares the `token` verbs, which manage join tokens. */
import { Option } from 'commander';
import { HOST_ROLES } from '../../sdk/requests/choices.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

export const addTokens = nounOf('token', 'manage the tokens that let hosts join', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'create',
    description: 'create a token for one host, and print it',
    examples: ['n3xctl token create', 'n3xctl token create --role agent --ttl 10m'],
    notes: 'The token is shown only once.',
    load: async () => (await import('./verbs.ts')).create,
  })
    .option('--ttl <duration>', 'how long the token is valid, 10s to 7d', '1h')
    .addOption(new Option('--role <role>', 'role of the host that joins with it').choices(HOST_ROLES));
  add({
    name: 'list',
    description: 'list the tokens, without their secrets',
    examples: ['n3xctl token list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'revoke',
    description: 'revoke a token',
    means: 'delete',
    destructive: true,
    examples: ['n3xctl token revoke 0102030405060708'],
    load: async () => (await import('./verbs.ts')).revoke,
  }).argument('<token-id>', 'id of the token, from "n3xctl token list"');
});
