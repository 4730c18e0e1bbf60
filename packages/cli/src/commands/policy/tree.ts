/** Declares the `policy` verbs. */
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

const POLICY = ['<policy>', 'name of the policy'] as const;
const FILE = ['<file>', 'statements in the Cedar language, or - for standard input'] as const;

export const addPolicies = nounOf('policy', 'refine the roles with Cedar policies', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  for (const [name, description] of [
    ['create', 'create a policy'],
    ['set', 'replace a policy, or create it'],
  ] as const) {
    const load = async () => (await import('./verbs.ts'))[name];
    add({ name, description, examples: [`n3xctl policy ${name} rules rules.cedar`], load })
      .argument(...POLICY)
      .argument(...FILE);
  }
  add({
    name: 'check',
    description: 'validate a policy without storing it',
    examples: ['n3xctl policy check rules.cedar'],
    load: async () => (await import('./verbs.ts')).check,
  }).argument(...FILE);
  add({
    name: 'list',
    description: 'list the policies',
    examples: ['n3xctl policy list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'show',
    description: 'print the text of a policy',
    examples: ['n3xctl policy show rules'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...POLICY);
  add({
    name: 'delete',
    description: 'delete a policy',
    destructive: true,
    examples: ['n3xctl policy delete rules'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...POLICY);
  add({
    name: 'schema',
    description: 'print the Cedar schema, with all types and actions',
    examples: ['n3xctl policy schema'],
    load: async () => (await import('./verbs.ts')).schema,
  });
});
