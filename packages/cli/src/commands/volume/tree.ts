/** Declares the `volume` verbs. */
import { Option } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { type AddVerb, verbsOf, YES } from '../../verbs/verb.ts';
import { addSnapshots, VOLUME } from './snapshot-tree.ts';

export const addVolumes = nounOf(
  'volume',
  'manage the disks of VMs, their snapshots and replicas',
  (volume, terminal) => {
    const add = verbsOf(volume, terminal);
    add({
      name: 'list',
      description: 'list the volumes',
      examples: ['n3xctl volume list'],
      load: async () => (await import('./verbs.ts')).list,
    }).option('-A, --all-projects', 'list the volumes of all projects, also when one is selected');
    add({
      name: 'show',
      description: 'show everything about a volume',
      examples: ['n3xctl volume show db.data'],
      load: async () => (await import('./verbs.ts')).show,
    }).argument(...VOLUME);
    add({
      name: 'create',
      description: 'create an empty volume, for a VM or without one',
      work: { until: 'a running VM or the host has the volume', waits: true },
      examples: ['n3xctl volume create db logs:5G:/var/log', 'n3xctl volume create spare:20G --host n2'],
      notes:
        'A running VM keeps running. A guest from an image gets the disk immediately, a NixOS guest at its next start.',
      load: async () => (await import('./create.ts')).create,
    })
      .usage('[options] [vm] <new>')
      .option('--host <host>', 'without a VM: the host of the volume (default: the one with the most free space)')
      .argument('[vm]', 'name of the VM')
      .argument('[new]', 'NAME:SIZE[:MOUNT[:FSTYPE]], or name=NAME,size=SIZE and mount=, fs=, pool=, keep');
    add({
      name: 'adopt',
      description: "turn a guest's own images and shares into volumes, where they lie",
      work: { until: 'the data is in the volumes, and a running VM is ready again', waits: true },
      examples: ['n3xctl volume adopt wiki', 'n3xctl volume adopt wiki /srv/media --shared'],
      notes:
        'It copies nothing, and the guest runs on. Only an image that goes into another --pool is copied, with the guest stopped. `n3xctl vm release` gives the data back.',
      load: async () => (await import('./adopt.ts')).adopt,
    })
      .option('--pool <pool>', 'the pool of the volumes and their snapshots (default: one near the data, or default)')
      .option('--shared', 'the host or another guest uses the folder too: only back it up, and keep the VM on its host')
      .option('--exclusive', 'only this guest uses the folder, so it moves with the VM')
      // Scripts of 0.5.0 give the size of a share's image.
      .addOption(new Option('--size <size>').hideHelp())
      .argument('<vm>', 'name of the VM')
      .argument('[path...]', "images and shares, by their paths or mount points (default: the guest's own)");
    addAttach(add);
    addSettings(add);
    addPools(verbsOf(volume.command('pool').alias('pools').description('list the pools of the hosts'), terminal));
    addSnapshots(volume, terminal);
    add({
      name: 'move',
      description: 'move a volume to another pool, or a detached one to another host',
      work: { until: 'the volume has moved' },
      examples: [
        'n3xctl volume move db/root --pool nvme --wait',
        'n3xctl volume move v5-0 --to n2 --wait',
        'n3xctl volume move v5-0 --cancel',
      ],
      notes:
        'A VM on QEMU keeps running while its volume moves to another pool. Snapshots stay in the old pool. To another host, the volumes of a VM move with it: "n3xctl vm migrate".',
      load: async () => (await import('./move.ts')).move,
    })
      .argument(...VOLUME)
      .option('--to <host>', 'the new host')
      .addOption(new Option('--pool <pool>', 'the new pool, on the same host').conflicts('to'))
      .addOption(
        new Option('--dry-run', 'show what would happen to its snapshots and replicas, and change nothing').conflicts(
          'wait',
        ),
      )
      .addOption(
        new Option('--cancel', 'cancel a move; the volume stays where it is').conflicts(['to', 'pool', 'dryRun']),
      );
    add({
      name: 'replace-peer',
      description: 'mirror the DRBD volumes of a VM to another host',
      work: { until: 'the new peer is in sync' },
      examples: ['n3xctl volume replace-peer db.data', 'n3xctl volume replace-peer db.data --to n3 --wait'],
      notes: 'The VM keeps running, but cannot fail over until the new peer has all data.',
      load: async () => (await import('./move.ts')).replacePeer,
    })
      .argument(...VOLUME)
      .option('--to <host>', 'the new peer (default: the cluster chooses)');
    add({
      name: 'delete',
      description: 'delete a detached volume and its data',
      destructive: true,
      work: { until: 'its host has deleted the data' },
      examples: ['n3xctl volume delete v5-0'],
      load: async () => (await import('./verbs.ts')).remove,
    })
      .argument(...VOLUME)
      .option(...YES);
    add({
      name: 'prune',
      description: 'delete the volumes that rollbacks, restores and failovers have replaced',
      destructive: true,
      work: { until: 'their hosts have deleted the data' },
      examples: ['n3xctl volume prune --dry-run', 'n3xctl volume prune db'],
      notes: 'It also deletes those from before a `vm recreate-volumes`. Volumes that you have detached or kept stay.',
      load: async () => (await import('./prune.ts')).prune,
    })
      .argument('[vm]', 'only the volumes of this VM')
      .option('--host <host>', 'only the volumes on this host')
      .option('--dry-run', 'list them, and delete nothing')
      .option(...YES);
  },
);

function addSettings(add: AddVerb): void {
  add({
    name: 'grow',
    description: 'make a volume larger',
    work: { until: 'the host has enlarged the image', waits: true },
    examples: ['n3xctl volume grow web-data 50G', 'n3xctl volume grow web-data +10G'],
    load: async () => (await import('./settings.ts')).grow,
  })
    .argument(...VOLUME)
    .argument('<size>', 'the new size, or +SIZE to add that much');
  add({
    name: 'set',
    description: 'change the replicas, the scheduled snapshots or the backups of a volume',
    examples: [
      'n3xctl volume set web-data replicate=5m replicas=1',
      'n3xctl volume set web-data snapshots=1h keep=24h,7d',
      'n3xctl volume set web-data replicate=off snapshots=off',
      'n3xctl volume set web-data --no-backup',
    ],
    notes: `Settings:
  replicate=DURATION|off   time between two replicas on other hosts (default: as its pool)
  replicas=N               number of hosts that hold one, 1 to 4 (default: as its pool, or 1)
  snapshots=DURATION|off   time between two scheduled snapshots (default: off)
  keep=RULES               scheduled snapshots to keep (default: 24). 3,24h,7d,4w,12m,2y keeps the newest 3,
                           and one each of the last 24 hours, 7 days, 4 weeks, 12 months and 2 years
  backup=on|off            the same as --backup and --no-backup
The value "default" removes a setting. A replica always has all volumes of the VM.`,
    load: async () => (await import('./settings.ts')).set,
  })
    .argument(...VOLUME)
    .argument('[setting...]', 'KEY=VALUE')
    .option('--backup', 'include it in the backups of its VM (default)')
    .option('--no-backup', 'exclude it from the backups of its VM');
}

function addPools(add: AddVerb): void {
  add({
    name: 'list',
    isDefault: true,
    description: 'list the pools of all hosts, and what each can do',
    examples: ['n3xctl volume pool list', 'n3xctl volume pool list --host n1 -o wide'],
    notes:
      'ASSIGNED adds up the sizes of volumes and replicas. Snapshots and other files can fill the disk before that.',
    load: async () => (await import('./settings.ts')).pools,
  }).option('--host <host>', 'only the pools of this host');
}

function addAttach(add: AddVerb): void {
  add({
    name: 'attach',
    description: 'attach a detached volume to a stopped VM on the same host',
    examples: ['n3xctl volume attach v5-0 db --mount /srv'],
    load: async () => (await import('./attach.ts')).attach,
  })
    .argument(...VOLUME)
    .argument('<vm>', 'name of the VM')
    .option('--name <name>', 'name of the volume in this VM (default: its old name)')
    .option('--mount <path>', 'where to mount it in the guest (default: not mounted)');
  add({
    name: 'detach',
    description: 'detach a volume from its stopped VM, and keep its data',
    destructive: true,
    examples: ['n3xctl volume detach db.data'],
    load: async () => (await import('./attach.ts')).detach,
  }).argument(...VOLUME);
}
