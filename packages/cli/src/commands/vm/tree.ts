/** Declares the `vm` verbs, for VMs and for sets. */

import { type Command, Option } from 'commander';
import { EXPLAINED_AS_OF } from '../../sdk/requests/choices.ts';
import { addAnnotate } from '../../verbs/annotate-verb.ts';
import { defer, nounOf } from '../../verbs/deferred.ts';
import { EARLIER_FORMS_HEADING } from '../../verbs/help.ts';
import { atOption } from '../../verbs/moment.ts';
import { shapeArgument } from '../../verbs/shape-argument.ts';
import { acceptFlag } from '../../verbs/spellings.ts';
import { type AddVerb, repeated, verbsOf, YES } from '../../verbs/verb.ts';
import { addVmFiles } from '../backup/tree.ts';
import { addLogins } from '../guest/tree.ts';
import { addScreen } from '../ui/tree.ts';
import { NO_QUIESCE, QUIESCE, SNAPSHOT_TAKEN } from '../volume/snapshot-tree.ts';
import { withVmFlags } from './spec-flags.ts';

const AT_NEXT_START = ['--at-next-start', 'do not restart the guest: changes that need it stay pending'] as const;
const VM = ['<vm>', 'name of the VM'] as const;
const VMS = ['<vm...>', 'names of the VMs'] as const;
const VM_OR_SET = ['<vm>', 'name of the VM or set'] as const;
const VMS_OR_SETS = ['<vm...>', 'names of the VMs or sets'] as const;

/** What `--wait` waits for, as the help says it. */
const UNTIL_READY = { until: 'the guests are ready with the change' };

export const addVms = nounOf('vm', 'create, run and log into virtual machines', (vm, terminal) => {
  vm.addHelpText('after', '\nSee also "n3xctl snapshot", "n3xctl backup" and "n3xctl volume".');
  const add = verbsOf(vm, terminal);
  addEverydayVerbs(add);
  vm.commandsGroup('Change:');
  addChanges(add);
  addCloneAndRename(add);
  addAnnotate(add, 'vm', async () => (await import('../../verbs/annotate.ts')).annotateVm);
  vm.commandsGroup('Data:');
  addData(add);
  vm.commandsGroup('Files:');
  addVmFiles(add);
  vm.commandsGroup('Placement:');
  addPlacement(add);
  vm.commandsGroup('Sets of VMs:');
  addSets(add, verbsOf(vm.command('sets').description('list the sets of VMs'), terminal));
  vm.commandsGroup('MicroVMs from before n3x:');
  addAdoption(add);
});

function addCreateFlags(create: Command): void {
  withVmFlags(create, 'create')
    .addOption(new Option('--like <vm>', 'copy the settings of this VM or set, but not its data').conflicts('flake'))
    .option('--no-start', 'create the VM, but do not start it')
    .addOption(new Option('--dry-run', 'show the host that the VM would get, and change nothing').conflicts('wait'))
    .addOption(
      new Option('--count <n>', 'create a set of n separate VMs: NAME-0, NAME-1 and so on').helpGroup('Sets of VMs:'),
    );
  acceptFlag(create, '--replicas <n>', 'count');
}

function addEverydayVerbs(add: AddVerb): void {
  const create = add({
    name: 'create',
    description: 'create a VM, or a set of VMs with --count',
    work: { until: 'the guest has booted' },
    common: '--image --iso --flake --vcpu --memory --disk --volume --net --forward --ssh-key --host --wait'.split(' '),
    examples: [
      'n3xctl vm create web --wait',
      'n3xctl vm create db --vcpu 2 --memory 4G --volume data:20G:/var/lib/postgresql --forward 5432',
      'n3xctl vm create site --flake github:me/vms#site --wait',
      'n3xctl vm create deb --image debian/13 --disk 20G --wait',
      'n3xctl vm create win --iso win11 --os windows --disk 80G',
      'n3xctl vm create web --count 3 --apart app=web --label app=web',
    ],
    notes: `A VM without --flake gets user networking and a login for your ssh keys.
Repeating the command changes nothing. "n3xctl vm update" changes a VM.
A path given as a flake must exist at the same place on the host that builds the guest.`,
    load: async () => (await import('./create.ts')).create,
  }).argument('<name>', 'name of the new VM or set');
  defer(create, addCreateFlags);
  add({
    name: 'list',
    description: 'list the VMs of the project',
    examples: ['n3xctl vm list', 'n3xctl vm list --all-projects -o wide'],
    load: async () => (await import('./list.ts')).list,
  })
    .option('-A, --all-projects', 'list the VMs of all projects')
    .addOption(atOption());
  add({
    name: 'show',
    description: 'show a VM or set; -o wide adds the details',
    examples: ['n3xctl vm show web', 'n3xctl vm show web -o wide', 'n3xctl vm show web -o json'],
    load: async () => (await import('./show.ts')).show,
  }).argument(...VM_OR_SET);
  add({
    name: 'gaps',
    description: 'show which VMs have updates, backups, moves and failover, and what closes each gap',
    examples: ['n3xctl vm gaps', 'n3xctl vm gaps wiki'],
    load: async () => (await import('./gaps.ts')).gaps,
  })
    .argument('[vm]', 'name of a VM or set (default: all of the project)')
    .option('-A, --all-projects', 'show the VMs of all projects');
  add({
    name: 'start',
    description: 'start VMs',
    // The start of an original stops its copy.
    destructive: true,
    work: { until: 'the guests have booted' },
    examples: ['n3xctl vm start web --wait', 'n3xctl vm start web db'],
    notes:
      'A copy does not start beside its original if both would collide. --yes lets it share folders and addresses.',
    load: async () => (await import('./power.ts')).start,
  })
    .argument(...VMS_OR_SETS)
    .option(...YES);
  add({
    name: 'stop',
    description: 'shut VMs down',
    destructive: true,
    work: { until: 'the VMs have stopped' },
    examples: ['n3xctl vm stop web --wait', 'n3xctl vm stop web db', 'n3xctl vm stop db --force'],
    load: async () => (await import('./power.ts')).stop,
  })
    .argument(...VMS_OR_SETS)
    .option('--force', 'kill the guests now, even during a shutdown; like a power cut');
  add({
    name: 'restart',
    description: 'shut VMs down and start them again; the VMs of a set a few at a time',
    destructive: true,
    work: { until: 'the guests have booted again' },
    examples: ['n3xctl vm restart web --wait'],
    load: async () => (await import('./power.ts')).restart,
  }).argument(...VMS_OR_SETS);
  add({
    name: 'reset',
    description: 'kill VMs and start them again, as after a power cut',
    destructive: true,
    work: { until: 'the guests have booted again' },
    examples: ['n3xctl vm reset db --wait'],
    load: async () => (await import('./power.ts')).reset,
  }).argument(VMS_OR_SETS[0], 'names of VMs');
  add({
    name: 'delete',
    description: 'stop VMs and delete them with their volumes',
    destructive: true,
    work: { until: 'the VMs are gone' },
    examples: ['n3xctl vm delete web', 'n3xctl vm delete web db --yes --wait', 'n3xctl vm delete db --keep-volumes'],
    notes: 'On a terminal it asks before volumes are deleted.',
    load: async () => (await import('./delete.ts')).remove,
  })
    .argument(...VMS_OR_SETS)
    .option('--keep-volumes', 'keep the volumes: "n3xctl volume list" shows them')
    .option(...YES);
  addAccess(add);
}

function addAccess(add: AddVerb): void {
  addLogins(add);
  add({
    name: 'console',
    description: 'attach to the serial console of a VM; Ctrl-] detaches',
    examples: ['n3xctl vm console web'],
    load: async () => (await import('./console.ts')).attach,
  }).argument(...VM);
  addScreen(add).argument(...VM);
  add({
    name: 'logs',
    description: 'print the console log of a VM, or the log of its last build',
    examples: ['n3xctl vm logs web -f', 'n3xctl vm logs web --build'],
    load: async () => (await import('./logs.ts')).logs,
  })
    .argument(...VM)
    .option('-f, --follow', 'keep printing new lines')
    .option('--lines <n>', 'how many of the last lines to print', '200')
    .option('--build', 'print the log of the last build');
  add({
    name: 'tunnel',
    description: 'connect standard input and output to a TCP port of the guest',
    examples: ['n3xctl vm tunnel web', 'n3xctl vm tunnel db 5432'],
    notes: 'ssh can use it as a ProxyCommand.',
    load: async () => (await import('./tunnel.ts')).tunnel,
  })
    .argument(...VM)
    .argument('[port]', 'port of the guest (default: 22)');
}

function addChanges(add: AddVerb): void {
  const update = add({
    name: 'update',
    description: 'change a VM or set',
    destructive: true,
    means: 'set',
    work: UNTIL_READY,
    common:
      '--vcpu --memory --iso --add-net --add-forward --add-label --host --max-loss --at-next-start --rebuild --dry-run --wait'.split(
        ' ',
      ),
    examples: [
      'n3xctl vm update web --memory 2G --wait',
      'n3xctl vm update db --memory 8G --at-next-start',
      'n3xctl vm update app --after db --after dns',
      'n3xctl vm update web --add-label env=test --remove-label old --add-forward 443',
      'n3xctl vm update web --host any --forward none',
      'n3xctl vm update site --rebuild --wait',
    ],
    notes: `What you leave out stays as it is. If a new build does not get ready, the VM rolls back to the last one.
A repeatable option replaces its whole list: --label app=web leaves that label only. --add-label and --remove-label keep
the other labels. Such a pair also exists for --module and for each repeatable option of placement. To remove a setting:
  --host any, --zone any, --system any
  --forward none                      also for every other option that is repeatable
  --max-loss none, --disk-rate none, --disk-iops none
  --strategy default                  also for every other option with a default`,
    load: async () => (await import('./update.ts')).update,
  })
    .argument(...VM_OR_SET)
    .addOption(new Option('--dry-run', 'show the change and its consequences, and change nothing').conflicts('wait'))
    .addOption(new Option(...AT_NEXT_START).conflicts('rebuild'))
    .option('--rebuild', 'build again, for a flake that has changed');
  defer(update, () =>
    withVmFlags(update, 'update')
      .option('--no-disposable', 'remove --disposable')
      .option('--no-carry-secrets', 'remove --carry-secrets, and the copies')
      .option('--no-host-access', 'remove --host-access')
      .option('--no-reserve', 'remove --reserve')
      .option('--no-switch', 'remove --switch')
      .option('--no-emulate', 'remove --emulate'),
  );
  add({
    name: 'edit',
    description: 'change a VM or set in your editor ($VISUAL or $EDITOR)',
    destructive: true,
    work: UNTIL_READY,
    examples: ['n3xctl vm edit web'],
    load: async () => (await import('./update.ts')).edit,
  })
    .argument(...VM_OR_SET)
    .option(...AT_NEXT_START);
  add({
    name: 'revert',
    description: 'drop pending changes of a VM',
    examples: ['n3xctl vm revert db', 'n3xctl vm revert db memory'],
    notes: '"n3xctl vm show" lists the pending changes. The guest keeps running.',
    load: async () => (await import('./update.ts')).revert,
  })
    .argument(...VM)
    .argument('[change...]', 'such as memory or ports (default: all)');
  add({
    name: 'shape',
    description: 'give the links of a VM the delay, loss and bandwidth of a profile',
    work: { until: 'its host has applied it' },
    examples: ['n3xctl vm shape web constrained', 'n3xctl vm shape web default'],
    notes: 'This shapes both directions, on networks with --vxlan or --vlan. The VM keeps running.',
    load: async () => (await import('./shape.ts')).shape,
  })
    .argument(...VM)
    .addArgument(shapeArgument('uses the profile of the network again'));
  add({
    name: 'rollback',
    description: 'roll back to the last build that was ready, or to an older one',
    destructive: true,
    work: UNTIL_READY,
    examples: ['n3xctl vm rollback web --wait', 'n3xctl vm rollback web --to 3', 'n3xctl vm rollback web --with-data'],
    notes: `With a snapshot or --with-data, the VM rolls back to the data and the build of a snapshot from "n3xctl snapshot create".
If it runs, it shuts down for that and starts again. Its present volumes are kept, detached.`,
    load: async () => (await import('./rollback.ts')).rollback,
  })
    .argument(...VM_OR_SET)
    .argument('[snapshot]', 'also restore all volumes from this snapshot')
    .option('--to <generation>', 'generation of the VM or revision of the set, from "n3xctl vm history"')
    .addOption(new Option('--with-data', 'also restore all volumes from your newest snapshot of them').conflicts('to'))
    .addOption(new Option('--snapshot <snapshot>', 'the same as the argument').conflicts('to'))
    .addOption(new Option('--keep-build', 'with a snapshot: restore only the volumes').conflicts('to'));
  add({
    name: 'history',
    description: 'list the builds of a VM or the revisions of a set',
    examples: ['n3xctl vm history web'],
    load: async () => (await import('./history.ts')).history,
  }).argument(...VM_OR_SET);
  add({
    name: 'resolve-volumes',
    description: 'choose the volumes of a VM after a recovery has lost a change',
    examples: ['n3xctl vm resolve-volumes db --keep found'],
    load: async () => (await import('./resolve-volumes.ts')).resolveVolumes,
  })
    .argument(...VM)
    .addOption(
      new Option('--keep <volumes>', 'the volumes that its guest has used, or the volumes in its record')
        .choices(['found', 'recorded'])
        .makeOptionMandatory(),
    );
  add({
    name: 'recreate-volumes',
    description: 'start over with empty volumes; the old ones are kept',
    destructive: true,
    work: { until: 'the guest has booted' },
    examples: ['n3xctl vm recreate-volumes db', 'n3xctl vm recreate-volumes db --volume data --yes'],
    load: async () => (await import('./recreate-volumes.ts')).recreate,
  })
    .argument(...VM)
    .addOption(repeated('--volume <name>', 'only this volume'))
    .option(...YES);
}

function addCloneAndRename(add: AddVerb): void {
  const dryRun = ['--dry-run', 'show what would happen, and change nothing'] as const;
  add({
    name: 'clone',
    description: 'copy a VM with its data, also while it runs',
    work: { until: 'the clone has its data and has booted', waits: true },
    examples: ['n3xctl vm clone web web2', 'n3xctl vm clone db old-db --snapshot before-upgrade --no-start'],
    notes: 'The clone gets its own MACs, addresses and host ports. It has the labels and the secrets of its source.',
    load: async () => (await import('./clone.ts')).clone,
  })
    .argument(...VM)
    .argument('<new>', 'name of the clone')
    .addOption(new Option('--snapshot <snapshot>', 'copy the data of this snapshot').conflicts('quiesce'))
    .option('--host <host>', 'host of the clone (default: the same host, if the clone fits)')
    .addOption(
      repeated(
        '--net <interface>',
        'interface of the clone, as in "vm create", replacing all interfaces of its source',
      ),
    )
    .option('--no-start', 'do not start the clone')
    .option(...QUIESCE)
    .option(...NO_QUIESCE)
    .option(...dryRun);
  add({
    name: 'rename',
    description: 'give a VM another name; a running VM restarts',
    destructive: true,
    work: { until: 'the guest has booted again' },
    examples: ['n3xctl vm rename web2 test --wait'],
    notes:
      'It keeps its volumes, snapshots, backups, MACs, addresses and ports. The rules of its networks get the new name.',
    load: async () => (await import('./clone.ts')).rename,
  })
    .argument(...VM)
    .argument('<new>', 'its new name')
    .option('--force', 'rename it even if a collection or a policy refers to its name')
    .option(...dryRun);
}

function addData(add: AddVerb): void {
  add({
    name: 'protect',
    description: 'keep VMs and their data from being deleted by anybody',
    examples: ['n3xctl vm protect db'],
    notes: `This covers the VM, its volumes, its snapshots and its backups. It also binds admins and root.
Schedules still delete the snapshots and backups that their retention does not keep.`,
    load: async () => (await import('./protect.ts')).protect,
  }).argument(...VMS);
  add({
    name: 'unprotect',
    description: 'allow VMs and their data to be deleted again',
    destructive: true,
    examples: ['n3xctl vm unprotect db'],
    load: async () => (await import('./protect.ts')).unprotect,
  }).argument(...VMS);
  add({
    name: 'snapshot',
    description: 'take a snapshot of all volumes of a VM at one moment',
    work: SNAPSHOT_TAKEN,
    examples: ['n3xctl vm snapshot web --all-volumes', 'n3xctl vm snapshot web before-upgrade'],
    notes: `A running guest is paused for a moment. Its memory is not saved.
"n3xctl vm rollback --with-data" rolls back to the snapshot, and "n3xctl volume snapshot list" shows it.`,
    load: async () => (await import('../volume/snapshots.ts')).createOfVm,
  })
    .argument(...VM)
    .argument('[name]', 'name of the snapshot (default: its id)')
    .option('--all-volumes', 'take all volumes (the default)')
    .option(...QUIESCE)
    .option(...NO_QUIESCE)
    .helpGroup(EARLIER_FORMS_HEADING);
  const failover = add({
    name: 'failover',
    description: 'continue a VM whose host is lost on another host, from its newest replica',
    destructive: true,
    work: { until: 'the guest has booted' },
    examples: ['n3xctl vm failover web', 'n3xctl vm failover web --accept-loss --to n2 --wait'],
    notes: `It says what would be lost. Unless that is within the VM's --max-loss, nothing changes without --accept-loss.
The old host must have lost its lease, or have been removed. Its volumes are kept, detached.`,
    load: async () => (await import('./failover.ts')).failover,
  })
    .argument(...VM)
    .option('--accept-loss', 'accept the loss of all writes since the replica was made')
    .option('--to <host>', 'the new host (default: a host with the replica)');
  acceptFlag(failover, '-y, --yes', 'accept-loss');
}

function addPlacement(add: AddVerb): void {
  add({
    name: 'explain',
    description: 'explain why a VM is on its host, or why it has none',
    examples: ['n3xctl vm explain web', 'n3xctl vm explain web --as-of decision'],
    load: async () => (await import('./explain.ts')).explain,
  })
    .argument(...VM_OR_SET)
    .addOption(
      new Option('--as-of <time>', 'compare the hosts as they are now, or as they were when the host was chosen')
        .choices(EXPLAINED_AS_OF)
        .default('now'),
    );
  add({
    name: 'migrate',
    description: 'move a VM to another host, by live migration if possible',
    destructive: true,
    means: 'move',
    work: { until: 'the VM runs on its new host' },
    examples: [
      'n3xctl vm migrate web --wait',
      'n3xctl vm migrate web --to n2 --live',
      'n3xctl vm migrate web --cancel',
    ],
    notes:
      'The guest keeps running if it can migrate live: `n3xctl vm show` says so. Otherwise it shuts down, and boots on the new host.',
    load: async () => (await import('./migrate.ts')).migrate,
  })
    .argument(...VM)
    .option('--to <host>', 'the new host (default: the best one)')
    .option('--together', 'also move the VMs that this one must stay near (--near)')
    .option('--live', 'only live migration: refuse if the guest would have to stop')
    .addOption(new Option('--cold', 'offline migration: stop the guest first').conflicts(['live', 'bandwidth']))
    .option('--bandwidth <size>', 'maximum bytes per second for a live migration, such as 100M')
    .addOption(
      new Option('--cancel', 'cancel a move; the VM stays on its host').conflicts([
        'to',
        'together',
        'live',
        'cold',
        'bandwidth',
      ]),
    );
  add({
    name: 'place',
    description: 'assign a pending VM to a host',
    work: { until: 'the guest has booted' },
    examples: ['n3xctl vm place web --host n1'],
    load: async () => (await import('./place.ts')).place,
  })
    .argument(...VM)
    .requiredOption('--host <host>', 'name of the host');
}

function addSets(add: AddVerb, addToSets: AddVerb): void {
  addToSets({
    name: 'list',
    isDefault: true,
    description: 'list the sets of VMs',
    examples: ['n3xctl vm sets list'],
    load: async () => (await import('./sets.ts')).sets,
  });
  const scale = add({
    name: 'scale',
    description: 'change the number of VMs in a set',
    destructive: true,
    work: { until: 'all VMs are ready' },
    examples: ['n3xctl vm scale web --count 5 --wait'],
    notes: `With fewer VMs, the VMs with the highest numbers are deleted with their volumes.
On a terminal it asks before volumes are deleted.`,
    load: async () => (await import('./sets.ts')).scale,
  })
    .argument('<set>', 'name of the set')
    .requiredOption('--count <n>', 'number of VMs, 0 to 256')
    .option(...YES);
  acceptFlag(scale, '--replicas <n>', 'count');
}

function addAdoption(add: AddVerb): void {
  add({
    name: 'adopt',
    description: 'take over a microVM that already runs on a host',
    examples: [
      'n3xctl vm adopt web --host n1',
      'n3xctl vm adopt wiki --flake git+https://git.example/infra#n1',
      'n3xctl vm adopt --all',
    ],
    notes: `Its process keeps running, and its data stays where it is.
For a guest of microvm.vms, first add its name to services.n3x.adoptedVms of its host, and switch the host.`,
    load: async () => (await import('./adopt.ts')).adopt,
  })
    .argument('[name]', 'name of the microVM: its directory in the state directory')
    .option('--all', 'adopt every microVM of the host that can be adopted')
    .option(
      '--flake <ref>',
      'REF#HOST for a guest of microvm.vms, or REF[#NAME] (default: its file "flake"; with --all, that file comes first)',
    )
    .option('--host <host>', 'name of the host (default: the host that has it; with --all, the host that answers)')
    .addOption(
      new Option('--failover <mode>', 'high availability: what to do when the host fails (default: stay)').choices([
        'stay',
        'off',
        'restart',
      ]),
    );
  add({
    name: 'release',
    description: 'stop managing a VM, and leave it on its host',
    destructive: true,
    examples: ['n3xctl vm release web', 'n3xctl vm release --all'],
    notes:
      'Volumes for its own images and shares go back into its directory. That restarts the guest, and deletes their snapshots.',
    load: async () => (await import('./release.ts')).release,
  })
    .argument('[vm]', VM[1])
    .option('--all', "bring the guests of this host's microvm.vms home, and release them");
}
