/** Defines `diff`, `apply` and `export`, which manage a cluster's objects through files. */
import { type Command, Option } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const FORMAT_HELP = `Files are YAML or JSON. One document names the collection, and each other one declares an object:
  collection: shop
  ---
  kind: vm                 # or vmset, network, project, image, device, backuptarget, backupschedule
  name: web
  spec: { source: { kind: flake, ref: "github:acme/vms", attribute: web } }
A flake declares its collections in the output n3x: see "n3xctl manual flake".`;

function withInputOptions(verb: Command): Command {
  return verb
    .usage('(-f <path> | --flake <ref>) [options]')
    .addOption(repeated('-f, --file <path...>', 'files, directories with files, or - for standard input'))
    .addOption(new Option('--flake <ref>', 'flake that declares the collections, such as .').conflicts('file'))
    .option('--collection <collection>', 'the collection, if the files name none; of a flake, only this one')
    .option('--prune', 'delete objects of the collection that no file names; their volumes are kept')
    .option('--take', 'take over objects that were made by hand or by another collection');
}

/** Adds `diff`, `apply` and `export`. */
export function addCollections(program: Command, terminal: Terminal): void {
  const add = verbsOf(program, terminal);
  withInputOptions(
    add({
      name: 'diff',
      description: 'show how the cluster differs from your files',
      examples: [
        'n3xctl diff -f cluster/',
        'n3xctl diff -f cluster/ --prune -o json',
        'n3xctl diff --flake . --guests',
      ],
      notes: `${FORMAT_HELP}\n\nThe exit code is 0 without differences, 11 with differences, and 7 if the cluster would refuse them.`,
      load: async () => (await import('./apply.ts')).diff,
    }),
  ).addOption(
    new Option('--guests', 'with --flake: evaluate the guests, to find those whose system changes').conflicts('file'),
  );
  withInputOptions(
    add({
      name: 'apply',
      description: 'reconcile the cluster with your files, completely or not at all',
      destructive: true,
      work: { until: 'the VMs are ready' },
      examples: ['n3xctl apply -f cluster/', 'n3xctl apply -f cluster/ --prune --yes --wait', 'n3xctl apply --flake .'],
      notes: FORMAT_HELP,
      load: async () => (await import('./apply.ts')).apply,
    }),
  )
    .addOption(
      new Option('--no-guests', 'with --flake: evaluate no guest, and let each keep its system if it can').conflicts(
        'file',
      ),
    )
    .option('--plan <id>', 'refuse unless this plan of "n3xctl diff" is still valid')
    .option('-y, --yes', 'do not ask before restarts and deletions');
  add({
    name: 'export',
    description: 'print the cluster as a file for "n3xctl apply"',
    examples: ['n3xctl export', 'n3xctl export --collection shop -o json', 'n3xctl export --nix'],
    load: async () => (await import('./export.ts')).exportObjects,
  })
    .option('--collection <collection>', 'only the objects of this collection')
    .option('--nix', 'print a module for the flake of "n3xctl apply --flake"')
    .option('--defaults', 'also print settings that have their default value');
  // `nix flake check` runs this.
  program.command('__check-flake', { hidden: true }).action(async () => {
    await (await import('./flake/check.ts')).check(terminal);
  });
  program.command('__check-host', { hidden: true }).action(async () => {
    await (await import('./flake/host-file.ts')).checkHostFile(terminal);
  });
  // n3xd runs this under the user account that it uses for flakes.
  program.command('__read-flake', { hidden: true }).action(async () => {
    await (await import('./flake/answer.ts')).answer(terminal);
  });
}
