/** Defines the `backup` commands, `cluster restore`, `vm export` and `vm import`. */

import { type Command, Option } from 'commander';
import { MANAGERS } from '../../sdk/requests/choices.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { type AddVerb, repeated, verbsOf, YES } from '../../verbs/verb.ts';
import { NO_QUIESCE, QUIESCE } from '../volume/snapshot-tree.ts';

const TARGET = ['--target <target>', 'the backup target, if there are several'] as const;
const ALL = ['-A, --all-projects', 'list all projects'] as const;
const BACKUP = ['<backup>', 'id of a backup, or the name of a VM for its newest one'] as const;
const AT = ['--at <times>', 'times of the day, like 02:30 or 06:00,18:00'] as const;
const KEEP = ['--keep <rule>', 'what to keep: 7d,4w,12m keeps 7 daily, 4 weekly and 12 monthly backups'] as const;
const KEY_FILE = ['--key-file <path>', 'a file on the hosts with the password of the repository'] as const;
const NO_SECRETS = ['--no-secrets', "do not let its key open the cluster's secrets"] as const;
/** For verbs that start a job. They wait for its end by default. */
const JOB = { until: 'the job has ended', waits: true } as const;
const FILES_NOTE = `--key, --credentials, --ca, --ssh-key and --known-hosts read a file here, or - for standard input. The options that end in
-file name a file that you put on every host instead.`;
const FULL_COPY_NOTE = 'A share on ext4, and a mirror of a stopped VM, need free space in the pool for a full copy.';
const NEW_VM_NOTE = `The VM gets a new machine id, and new MACs unless its spec names them. Under another name it also gives up fixed
addresses and host ports. If no host can keep one of its settings, it comes back without that, and a note says how to
put it back.`;
const IN_PLACE_NOTE = `--in-place gives the existing VM the data instead. It keeps running until the data is restored, and then restarts. It keeps its
settings, addresses and rules, and its old volumes stay until you delete them.`;
const FOREIGN_VM_NOTE = `From another manager:
Shut the original down first. The VM keeps its disks, MACs and firmware, and stays stopped without --start. The options
from --from on are for these files. See "n3xctl manual import".`;
const ALL_VMS_NOTE = `--all restores the newest backup of each VM of one cluster, and creates missing projects. It goes on after a failure, and
you can repeat it. --project limits it to one project.`;

function withPlacementOptions(command: Command): Command {
  return command
    .option('--to <host>', 'the host for the VM (default: a host that fits)')
    .option('--pool <pool>', 'the pool for all its volumes (default: as before)');
}

function withNewVmOptions(command: Command): Command {
  return withPlacementOptions(command.option('--as <name>', 'another name for the VM'))
    .option('--no-start', 'leave the VM stopped')
    .option('--strict', 'fail instead of leaving a setting out');
}

function withCredentialOptions(command: Command): Command {
  return command
    .option('--credentials-file <path>', 'lines of NAME=VALUE for S3 or REST')
    .option('--ca-file <path>', 'the CA certificate of the server')
    .option('--ssh-key-file <path>', "the ssh key for SFTP (default: root's)")
    .option('--known-hosts-file <path>', "the ssh keys of SFTP servers (default: root's)");
}

/** Adds the options for a key and a login that n3xctl reads, and that the target then keeps itself. */
function withValueOptions(command: Command, key: string): Command {
  return command
    .option('--key <file>', key)
    .option('--credentials <file>', 'store the login for S3 or REST: lines of NAME=VALUE')
    .option('--ca <file>', 'store the CA certificate of the server')
    .option('--ssh-key <file>', 'store the private ssh key for SFTP')
    .option('--known-hosts <file>', 'store the ssh keys of the SFTP server');
}

/** Adds `cluster restore`. */
export function addClusterRestore(add: AddVerb): void {
  const restore = add({
    name: 'restore',
    description: 'bring a lost cluster back from a backup target, with its secrets and VMs',
    destructive: true,
    work: { until: 'the VMs have their data', waits: true },
    examples: [
      'n3xctl cluster restore --from sftp:nas:/backups --key-file /etc/n3x/backup-key',
      'n3xctl cluster restore --from /mnt/backup --key-file /etc/n3x/backup-key --dry-run',
    ],
    notes: `Run it on a host without a cluster, which has the files. All former hosts are given up. If it is interrupted, repeat it.
VMs lose the rules that this host alone cannot keep, and a note says how to put each back.`,
    load: async () => (await import('./restore-cluster.ts')).restoreCluster,
  })
    .requiredOption('--from <repository>', 'the repository of the target')
    .requiredOption(...KEY_FILE);
  withCredentialOptions(restore)
    .option('--cluster <cluster>', 'name or id of the cluster, if several share the repository')
    .option('--state <id>', 'an earlier state, which --dry-run lists')
    .option('--state-only', 'restore no data and keep all rules, so that more hosts can join first')
    .option('--no-start', 'do not start the restored VMs')
    .option('--dry-run', 'show what would come back, and change nothing');
}

function addTargets(add: AddVerb): void {
  const create = add({
    name: 'create',
    description: 'add a restic repository, and create it if it is missing',
    examples: [
      'n3xctl backup target create nas /mnt/nas/backups',
      'n3xctl backup target create offsite sftp:backup@vault.example.org:/srv/n3x --ssh-key id_backup --known-hosts known_hosts',
      'n3xctl backup target create cloud s3:s3.example.org/n3x --credentials s3.env',
      'n3xctl backup target create old /mnt/old --key-file /run/secrets/restic',
    ],
    notes: `The target keeps its key and its login. Save the key from "backup target key": nothing can be restored without it.
${FILES_NOTE}`,
    load: async () => (await import('./settings.ts')).addTarget,
  })
    .argument('<name>', 'name of the target')
    .argument('<repository>', '/PATH, sftp:USER@HOST:PATH, s3:HOST/BUCKET or rest:https://HOST/PATH')
    .option('--secrets', "let its key open the cluster's secrets (default)")
    .option(...NO_SECRETS);
  withValueOptions(create, 'store this password of the repository (default: a new, random one)');
  withCredentialOptions(create.option(...KEY_FILE));
  const set = add({
    name: 'set',
    description: 'change the login of a target, or whether its key opens the secrets',
    examples: ['n3xctl backup target set offsite --secrets', 'n3xctl backup target set cloud --credentials s3.env'],
    notes: `Nothing changes unless the new key and login open the repository.
${FILES_NOTE}`,
    load: async () => (await import('./settings.ts')).setTarget,
  })
    .argument('<target>', 'name of the target')
    .option('--secrets', "let its key open the cluster's secrets")
    .option(...NO_SECRETS);
  withValueOptions(set, 'store another password that the repository has already');
  withCredentialOptions(set.option(...KEY_FILE));
  add({
    name: 'key',
    description: 'print the key of a target, also of a deleted one',
    examples: ['n3xctl backup target key nas > nas.key'],
    notes: 'Keep it away from the hosts. "cluster restore" and restic open the repository with it.',
    load: async () => (await import('./keys.ts')).showKey,
  }).argument('<target>', 'name of the target');
  add({
    name: 'rotate',
    description: 'give a target a new key, print it, and remove the former one',
    destructive: true,
    work: { until: 'the former key no longer opens the repository', waits: true },
    examples: ['n3xctl backup target rotate nas > nas-new.key'],
    notes: 'All backups stay readable. Keep your copy of the former key until the command has succeeded.',
    load: async () => (await import('./keys.ts')).rotateKey,
  })
    .argument('<target>', 'name of the target')
    .option('--key <file>', 'the new key (default: a random one)');
  add({
    name: 'list',
    description: 'list the backup targets',
    examples: ['n3xctl backup target list -o wide'],
    load: async () => (await import('./settings.ts')).listTargets,
  });
  add({
    name: 'delete',
    description: 'forget a target; its repository and its key stay',
    destructive: true,
    examples: ['n3xctl backup target delete offsite'],
    load: async () => (await import('./settings.ts')).removeTarget,
  }).argument('<target>', 'name of the target');
}

function addMaintenanceOptions(command: Command): void {
  command
    .option('--copy-to <target>', 'copy each backup to this second target')
    .option('--no-copy-to', 'make no copies')
    .option('--verify <days>', 'read all data of its targets this often, like 7d')
    .option('--no-verify', 'do not verify the targets')
    .option('--test <days>', 'boot the last backup of each VM this often, like 30d')
    .option('--no-test', 'do not test the backups by booting them');
}

function addSchedules(add: AddVerb): void {
  const create = add({
    name: 'create',
    description: 'back up VMs of a project every day',
    examples: ['n3xctl backup schedule create nightly --select tier=prod --at 02:30 --keep 7d,4w,12m'],
    notes: FULL_COPY_NOTE,
    load: async () => (await import('./settings.ts')).addSchedule,
  })
    .argument('<name>', 'name of the schedule')
    .addOption(repeated('--select <key=value>', 'only VMs with this label; default: all with volumes'))
    .requiredOption(...AT)
    .requiredOption(...KEEP)
    .option('--time-zone <zone>', "the zone of --at (default: this machine's)")
    .option(...TARGET)
    .option(...QUIESCE)
    .option(...NO_QUIESCE);
  addMaintenanceOptions(create);
  const set = add({
    name: 'set',
    description: 'change a schedule; a new --keep also applies to the backups that it has made',
    destructive: true,
    examples: [
      'n3xctl backup schedule set nightly --at 03:30',
      'n3xctl backup schedule set nightly --copy-to offsite --verify 7d --test 30d',
    ],
    load: async () => (await import('./settings.ts')).setSchedule,
  })
    .argument('<schedule>', 'name of the schedule')
    .addOption(repeated('--select <key=value>', 'only VMs with this label; "" for all with volumes'))
    .option(...AT)
    .option(...KEEP)
    .option('--time-zone <zone>', 'the zone of --at')
    .option('--target <target>', 'another target for its next backups')
    .option(...QUIESCE)
    .option(...NO_QUIESCE)
    .option(...YES);
  addMaintenanceOptions(set);
  add({
    name: 'show',
    description: 'show a schedule, and when its copy, checks and tests have last passed',
    examples: ['n3xctl backup schedule show nightly'],
    load: async () => (await import('./settings.ts')).showSchedule,
  }).argument('<schedule>', 'name of the schedule');
  add({
    name: 'list',
    description: 'list the schedules of a project',
    examples: ['n3xctl backup schedule list -A'],
    load: async () => (await import('./settings.ts')).listSchedules,
  }).option(...ALL);
  add({
    name: 'delete',
    description: 'delete a schedule; its backups stay',
    destructive: true,
    examples: ['n3xctl backup schedule delete nightly'],
    load: async () => (await import('./settings.ts')).removeSchedule,
  }).argument('<schedule>', 'name of the schedule');
}

function addRestoreVerifyAndTest(add: AddVerb): void {
  withNewVmOptions(
    add({
      name: 'restore',
      description: 'restore a VM from a backup, also from one of another cluster',
      destructive: true,
      work: JOB,
      examples: [
        'n3xctl backup restore web',
        'n3xctl backup restore web --in-place',
        'n3xctl backup restore 3f9a01c2 --as web-old --to n2 --no-start',
        'n3xctl backup restore --all',
      ],
      notes: `${NEW_VM_NOTE}\n\n${IN_PLACE_NOTE}\n\n${ALL_VMS_NOTE}`,
      load: async () => (await import('./verbs.ts')).restore,
    }).argument('[backup]', BACKUP[1]),
  )
    .option(...TARGET)
    .option('--in-place', 'replace the data of the existing VM')
    .option('--all', 'restore all VMs of a cluster')
    .addOption(repeated('--cluster <name>', 'with --all: name or id of the cluster, if there are several'))
    .option(
      '--max-age <duration>',
      'with --all: skip VMs whose backup is this much older than the newest, or any, which also restores deleted VMs (default: 7d)',
    )
    .option('--dry-run', 'with --all: only show which backups it would restore')
    .option('--force', 'with --all: go on although the list of backups is not complete');
  add({
    name: 'verify',
    description: 'check a repository, and read a backup or all of it',
    work: JOB,
    examples: ['n3xctl backup verify web', 'n3xctl backup verify --target offsite'],
    load: async () => (await import('./verbs.ts')).verify,
  })
    .argument('[backup]', `${BACKUP[1]} (default: everything)`)
    .option(...TARGET);
  withPlacementOptions(
    add({
      name: 'test',
      description: 'boot a backup without a network until it is ready, then delete that VM',
      work: JOB,
      examples: ['n3xctl backup test web'],
      load: async () => (await import('./verbs.ts')).test,
    }).argument(...BACKUP),
  ).option(...TARGET);
}

function fromBackupOrSnapshot(command: Command): Command {
  return command
    .argument(...BACKUP)
    .option(...TARGET)
    .option('--snapshot <snapshot>', 'read this snapshot of the VM instead of a backup')
    .option('--filesystem <name>', 'read only this file system, like root:2; the list of / names them');
}

function addFilesAndGet(add: AddVerb): void {
  fromBackupOrSnapshot(
    add({
      name: 'files',
      description: 'show the files in a backup or a snapshot',
      examples: ['n3xctl backup files db /etc', 'n3xctl backup files db /etc --snapshot before-upgrade'],
      load: async () => (await import('./browse.ts')).files,
    }),
  ).argument('[guest-path]', 'a directory or a file in the guest (default: /)');
  fromBackupOrSnapshot(
    add({
      name: 'get',
      description: 'copy a file or a directory out of a backup or a snapshot',
      examples: ['n3xctl backup get db /etc/nginx/nginx.conf .', 'n3xctl backup get 3f9a01c2 /var/www www-old'],
      notes: 'The copy belongs to you. On standard output, a directory is a tar archive with the owners.',
      load: async () => (await import('./get.ts')).get,
    }),
  )
    .argument('<guest-path>', 'a file or a directory in the guest')
    .argument('[path]', 'where the copy goes, or - for standard output (default: .)')
    .option('--force', 'replace the file if it exists');
}

export const addBackups = nounOf('backup', 'back up VMs with restic, and restore them', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  addTargets(verbsOf(noun.command('target').description('choose where backups go'), terminal));
  addSchedules(verbsOf(noun.command('schedule').description('make backups regularly'), terminal));
  add({
    name: 'create',
    description: 'back up a VM with all its volumes',
    work: JOB,
    examples: ['n3xctl backup create web'],
    notes: `${FULL_COPY_NOTE} No retention deletes this backup.`,
    load: async () => (await import('./verbs.ts')).now,
  })
    .argument('<vm>', 'name of the VM')
    .option(...TARGET)
    .option(...QUIESCE)
    .option(...NO_QUIESCE)
    .option('--full', 'read all data, also what has not changed');
  add({
    name: 'list',
    description: 'list the backups in the repositories, newest first',
    examples: ['n3xctl backup list web', 'n3xctl backup list -A -o wide'],
    load: async () => (await import('./verbs.ts')).list,
  })
    .argument('[vm]', 'list only the backups of this VM')
    .option(...TARGET)
    .option(...ALL);
  addFilesAndGet(add);
  addRestoreVerifyAndTest(add);
  add({
    name: 'delete',
    description: 'delete one backup',
    destructive: true,
    work: JOB,
    examples: ['n3xctl backup delete 3f9a01c2'],
    load: async () => (await import('./verbs.ts')).remove,
  })
    .argument('<id>', 'id of the backup')
    .option(...TARGET)
    .option(...YES);
  add({
    name: 'prune',
    description: 'delete expired backups and unused data now; n3x also does that automatically',
    destructive: true,
    work: JOB,
    examples: ['n3xctl backup prune --target offsite'],
    load: async () => (await import('./verbs.ts')).prune,
  }).option(...TARGET);
  const addToJobs = verbsOf(noun.command('job').alias('jobs').description('list the jobs'), terminal);
  addToJobs({
    name: 'list',
    isDefault: true,
    description: 'list the running and the recent jobs, with their results',
    examples: ['n3xctl backup job list -A'],
    load: async () => (await import('./jobs.ts')).list,
  }).option(...ALL);
  add({
    name: 'cancel',
    description: 'end a job; a VM that it was restoring is deleted',
    destructive: true,
    work: { until: 'its host has ended the work' },
    examples: ['n3xctl backup cancel j1042'],
    load: async () => (await import('./jobs.ts')).cancel,
  }).argument('<job>', 'name of the job');
});

/** Adds `vm export` and `vm import`. */
export function addVmFiles(add: AddVerb): void {
  add({
    name: 'export',
    description: 'write a VM with its volumes to a file',
    examples: ['n3xctl vm export web web.tar'],
    notes: `${FULL_COPY_NOTE} The file is not encrypted.`,
    load: async () => (await import('./files.ts')).exportVm,
  })
    .argument('<vm>', 'name of the VM')
    .argument('<path>', 'the file, or - for standard output')
    .option('--force', 'replace the file if it exists')
    .option(...QUIESCE)
    .option(...NO_QUIESCE);
  withNewVmOptions(
    add({
      name: 'import',
      description: 'create a VM from a file of `vm export`, or of Proxmox, libvirt or Incus',
      examples: [
        'n3xctl vm import web.tar --as web2',
        'n3xctl vm import 101.conf --from proxmox --disk scsi0=disk.raw --net network=backend',
      ],
      notes: `From \`vm export\`:\n${NEW_VM_NOTE}\n\n${FOREIGN_VM_NOTE}`,
      load: async () => (await import('./files.ts')).importVm,
    }).argument('<path>', 'the file, or - for standard input'),
  )
    .addOption(
      new Option('--from <manager>', 'the VM manager that wrote the file (default: by its content)').choices(MANAGERS),
    )
    .addOption(repeated('--disk <key=path>', 'the file or block device for a disk of the configuration, or none'))
    .addOption(repeated('--net <interface>', 'for each interface in turn: as in `vm create`, or none (default: user)'))
    .option('--new-macs', 'let n3x choose the MACs')
    .option('--dry-run', 'show the plan, and change nothing')
    .addOption(
      new Option('--start', 'start the VM').default(true, 'only from `vm export`').implies({ asksForStart: true }),
    );
}
