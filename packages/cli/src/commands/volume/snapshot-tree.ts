/** Declares the `volume snapshot` verbs. */
import type { Command } from 'commander';
import type { Terminal } from '../../terminal/terminal.ts';
import { EARLIER_FORMS_HEADING } from '../../verbs/help.ts';
import { verbsOf, YES } from '../../verbs/verb.ts';

/** The argument that names a volume. */
export const VOLUME = ['<volume>', 'VM/NAME, VM-NAME, the uid of the volume, or its name if it is unique'] as const;

/** The `work` of the verbs that take a snapshot: what they wait for. */
export const SNAPSHOT_TAKEN = { until: 'the host has taken the snapshot', waits: true } as const;
/** The flag that asks for a consistent snapshot. */
export const QUIESCE = [
  '--quiesce',
  'flush and freeze the file systems of the guest first (default: if its agent answers)',
] as const;
/** Declare it after {@link QUIESCE}, so that neither has a default. */
export const NO_QUIESCE = ['--no-quiesce', 'take the data as a power cut would leave it'] as const;

function withSnapshot(command: Command): Command {
  return command
    .usage('[options] [volume] <snapshot>')
    .argument('<volume-or-snapshot>', 'the volume; or the snapshot alone, if its name is unique')
    .argument('[snapshot]', 'name or id of the snapshot');
}

/** Adds `snapshot` and its verbs to the noun `volume`. */
export function addSnapshots(volume: Command, terminal: Terminal): void {
  const noun = volume.command('snapshot').description('take, list, restore and delete snapshots');
  const add = verbsOf(noun.helpGroup(EARLIER_FORMS_HEADING), terminal);
  add({
    name: 'create',
    description: 'take a snapshot of a volume',
    work: SNAPSHOT_TAKEN,
    examples: ['n3xctl volume snapshot create web-data before-upgrade'],
    notes: `Without a guest agent, a running VM's data is as after a power cut. "n3xctl volume pool list" shows where it is a full copy.
"n3xctl vm snapshot" takes all volumes of a VM at one moment.`,
    load: async () => (await import('./snapshots.ts')).create,
  })
    .argument(...VOLUME)
    .argument('[name]', 'name of the snapshot (default: its id)')
    .option(...QUIESCE)
    .option(...NO_QUIESCE);
  add({
    name: 'list',
    description: 'list the snapshots of the project, or of one volume',
    examples: ['n3xctl volume snapshot list', 'n3xctl volume snapshot list web-data --all --follow'],
    load: async () => (await import('./snapshots.ts')).list,
  })
    .argument('[volume]', VOLUME[1])
    .option('--vm <vm>', 'only the snapshots of this VM')
    .option('--all', 'also list replicas, and the snapshots for moves and backups')
    .option('-A, --all-projects', 'list the snapshots of all projects, also when one is selected')
    .option('-f, --follow', 'keep printing each change');
  withSnapshot(
    add({
      name: 'show',
      description: 'show everything about a snapshot',
      examples: ['n3xctl volume snapshot show web-data before-upgrade', 'n3xctl volume snapshot show s1042'],
      load: async () => (await import('./snapshots.ts')).show,
    }),
  );
  withSnapshot(
    add({
      name: 'restore',
      description: 'roll a volume back to a snapshot, or make a new volume from one',
      destructive: true,
      work: { until: 'the host has made the volume', waits: true },
      examples: [
        'n3xctl volume snapshot restore web-data before-upgrade',
        'n3xctl volume snapshot restore web-data before-upgrade --as old-data',
      ],
      notes:
        'Nothing is overwritten: the present volume is kept, detached. Without --as, a running VM shuts down and starts again.',
      load: async () => (await import('./restore.ts')).restore,
    }),
  ).option('--as <new>', 'make a new, detached volume with this name, and leave the VM as it is');
  withSnapshot(
    add({
      name: 'delete',
      description: 'delete a snapshot',
      destructive: true,
      work: { until: 'its hosts have deleted the images' },
      examples: ['n3xctl volume snapshot delete web-data before-upgrade', 'n3xctl volume snapshot delete s1042 --yes'],
      notes: 'A snapshot of several volumes is deleted for all of them. On a terminal it asks first.',
      load: async () => (await import('./snapshots.ts')).remove,
    }),
  ).option(...YES);
}
