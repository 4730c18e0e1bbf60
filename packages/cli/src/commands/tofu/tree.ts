/** Declares the `tofu` verbs, which install and run the provider for OpenTofu and Terraform. */
import type { Command } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { verbsOf } from '../../verbs/verb.ts';

export function addTofu(program: Command, terminal: Terminal): void {
  const add = verbsOf(program.command('tofu').description('manage the cluster with OpenTofu or Terraform'), terminal);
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
}
