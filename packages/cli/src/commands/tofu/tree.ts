/** Declares the `tofu` verbs, which install and run the provider for OpenTofu and Terraform. */
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';

export const addTofu = nounOf('tofu', 'manage the cluster with OpenTofu or Terraform', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'install',
    description: 'install the provider where "tofu init" finds it',
    examples: ['n3xctl tofu install', 'n3xctl tofu install --directory terraform.d/plugins'],
    notes: 'The provider runs the n3xctl on your PATH, so an upgrade needs no new install.',
    load: async () => (await import('./install.ts')).install,
  }).option('--directory <path>', 'a mirror of providers (default: ~/.terraform.d/plugins)');
  add({
    name: 'serve',
    description: 'run the provider; tofu starts this itself',
    examples: ['n3xctl tofu serve'],
    load: async () => (await import('./serve.ts')).serve,
  });
});
