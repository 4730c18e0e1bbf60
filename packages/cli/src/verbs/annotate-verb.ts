/** The verb `annotate`, which several nouns have. */
import type { AddVerb, Handler } from './verb.ts';

/** Adds the verb to the noun `kind`. */
export function addAnnotate(add: AddVerb, kind: 'vm' | 'host' | 'project', load: () => Promise<Handler<object>>): void {
  const what = kind === 'vm' ? 'VM' : kind;
  add({
    name: 'annotate',
    description: `attach your own notes to a ${what}; n3x does not use them`,
    examples: [`n3xctl ${kind} annotate ${kind === 'host' ? 'n1' : 'web'} owner=kim old-`],
    load,
  })
    .argument(`<${kind}>`, `name of the ${what}`)
    .argument('<change...>', 'KEY=VALUE sets an annotation, KEY- removes it');
}
