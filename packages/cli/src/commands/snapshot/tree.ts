/** Declares the `snapshot` verbs, which work on a whole VM or on one volume. */
import type { Command } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { type AddVerb, verbsOf, YES } from '../../verbs/verb.ts';
import { NO_QUIESCE, QUIESCE, SNAPSHOT_TAKEN } from '../volume/snapshot-tree.ts';

const VM_OR_VOLUME_HELP = 'name of the VM, or VM/VOLUME for one volume';
const SNAPSHOT = ['<snapshot>', 'name or id of the snapshot'] as const;

function withSnapshotArguments(command: Command): Command {
  return command.argument('<vm>', VM_OR_VOLUME_HELP).argument(...SNAPSHOT);
}

function withFileArguments(command: Command): Command {
  return command
    .argument('<vm>', 'name of the VM')
    .argument(...SNAPSHOT)
    .option('--filesystem <name>', 'read only this file system, like root:2; the list of / names them');
}

function addFileVerbs(add: AddVerb): void {
  withFileArguments(
    add({
      name: 'files',
      description: 'show the files in a snapshot',
      examples: ['n3xctl snapshot files db before-upgrade /etc'],
      load: async () => (await import('./files.ts')).files,
    }),
  ).argument('[guest-path]', 'a directory or a file in the guest (default: /)');
  withFileArguments(
    add({
      name: 'get',
      description: 'copy a file or a directory out of a snapshot',
      examples: ['n3xctl snapshot get db before-upgrade /etc/fstab .'],
      load: async () => (await import('./files.ts')).get,
    }),
  )
    .argument('<guest-path>', 'a file or a directory in the guest')
    .argument('[path]', 'where the copy goes, or - for standard output (default: .)')
    .option('--force', 'replace the file if it exists');
}

export const addSnapshots = nounOf(
  'snapshot',
  'take snapshots of VMs and volumes, and roll back to them',
  (noun, terminal) => {
    const add = verbsOf(noun, terminal);
    add({
      name: 'create',
      description: 'take a snapshot of all volumes of a VM, or of one',
      work: SNAPSHOT_TAKEN,
      examples: ['n3xctl snapshot create db before-upgrade', 'n3xctl snapshot create db/data --no-quiesce'],
      notes: 'A running guest is paused for a moment. Its memory is not saved.',
      load: async () => (await import('./verbs.ts')).create,
    })
      .argument('<vm>', VM_OR_VOLUME_HELP)
      .argument('[name]', 'name of the snapshot (default: its id)')
      .option(...QUIESCE)
      .option(...NO_QUIESCE);
    add({
      name: 'list',
      description: 'list the snapshots of the project, a VM or a volume',
      examples: ['n3xctl snapshot list', 'n3xctl snapshot list db'],
      load: async () => (await import('./verbs.ts')).list,
    })
      .argument('[vm]', VM_OR_VOLUME_HELP)
      .option('--all', 'also list replicas, and the snapshots for moves and backups')
      .option('-A, --all-projects', 'list the snapshots of all projects, also when one is selected')
      .option('-f, --follow', 'keep printing each change');
    withSnapshotArguments(
      add({
        name: 'show',
        description: 'show everything about a snapshot',
        examples: ['n3xctl snapshot show db before-upgrade'],
        load: async () => (await import('./verbs.ts')).show,
      }),
    );
    withSnapshotArguments(
      add({
        name: 'restore',
        description: 'roll a VM or a volume back to a snapshot',
        destructive: true,
        work: { until: 'the host has made the volumes', waits: true },
        examples: [
          'n3xctl snapshot restore db before-upgrade',
          'n3xctl snapshot restore db/data before-upgrade --as old',
        ],
        notes: 'A VM also gets its build of that time. Nothing is overwritten: the present volumes are kept, detached.',
        load: async () => (await import('./verbs.ts')).restore,
      }),
    )
      .option('--keep-build', 'for a VM: restore only its volumes')
      .option('--as <new>', 'for a volume: make a new, detached volume with this name, and leave the VM as it is');
    withSnapshotArguments(
      add({
        name: 'delete',
        description: 'delete a snapshot',
        destructive: true,
        work: { until: 'its hosts have deleted the images' },
        examples: ['n3xctl snapshot delete db before-upgrade'],
        notes: 'A snapshot of several volumes is deleted for all of them. On a terminal it asks first.',
        load: async () => (await import('./verbs.ts')).remove,
      }),
    ).option(...YES);
    addFileVerbs(add);
  },
);
