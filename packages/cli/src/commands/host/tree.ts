/** The verbs of hosts. */

import { type Command, Option } from 'commander';
import { HOST_ROLES } from '../../sdk/requests/choices.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { addAnnotate } from '../../verbs/annotate-verb.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { atOption } from '../../verbs/moment.ts';
import { shapeArgument } from '../../verbs/shape-argument.ts';
import { type AddVerb, repeated, verbsOf, YES } from '../../verbs/verb.ts';
import { addNewMachines } from './new-tree.ts';
import { addPowerSwitch } from './power-tree.ts';

const HOST = ['<host>', 'name of the host'] as const;

const DRAINED = { until: 'its VMs have started elsewhere, or cannot', waits: true } as const;

const HOST_FLAKE = [
  '--flake <flake>',
  'flake with the configurations of the hosts (default: the flake of the last rollout, as it is now)',
] as const;

export const addHosts = nounOf('host', 'inspect, change, drain and remove hosts', (host, terminal) => {
  const add = verbsOf(host, terminal);
  add({
    name: 'list',
    description: 'list the hosts',
    examples: ['n3xctl host list', 'n3xctl host list -o wide'],
    load: async () => (await import('./list.ts')).list,
  })
    .addOption(atOption())
    .option('--discovered', 'list the machines that run the installer instead');
  add({
    name: 'show',
    description: 'show everything about a host',
    examples: ['n3xctl host show n1'],
    load: async () => (await import('./list.ts')).show,
  }).argument(...HOST);
  add({
    name: 'set',
    description: 'change the role, zone and labels of a host',
    examples: ['n3xctl host set n1 --zone cellar --label ssd=yes', 'n3xctl host set n1 --label ssd- --role agent'],
    load: async () => (await import('./set.ts')).set,
  })
    .argument(...HOST)
    .addOption(
      new Option(
        '--role <role>',
        'server: votes first; agent: never votes; auto: votes if the cluster needs it',
      ).choices(HOST_ROLES),
    )
    .option('--zone <zone>', 'failure domain; voters are spread over zones')
    .addOption(repeated('--label <change>', 'KEY=VALUE sets a label, KEY- removes it'));
  addAnnotate(add, 'host', async () => (await import('../../verbs/annotate.ts')).annotateHost);
  host.commandsGroup('New machines:');
  addNewMachines(add);
  host.commandsGroup('NixOS:');
  addSystems(add);
  host.commandsGroup('Maintenance:');
  addMaintenance(add);
  addPower(add);
  addPowerSwitch(host, terminal);
  addShape(host, terminal);
  addDevices(add);
  addOrphans(add, terminal);
});

function addSystems(add: AddVerb): void {
  add({
    name: 'deploy',
    description: "hand this host's guests and collection to the cluster, as each switch does",
    destructive: true,
    work: { until: 'the changed guests are ready', waits: true },
    examples: ['n3xctl host deploy', 'n3xctl host deploy --prune'],
    notes: `It needs services.n3x.manageMicrovms or services.n3x.collection, and runs on the host itself.
Run it by hand to try again, or to approve what a switch has left out.`,
    load: async () => (await import('./deploy.ts')).deploy,
  })
    .option('--take', 'take over objects of the same names that were made by hand, or that others declare')
    .option('--prune', 'delete what this host no longer declares; volumes are kept')
    .option('--file <path>', 'what the configuration declares', '/etc/n3x/deploy.json')
    .addOption(new Option('--at-boot', 'the host has just booted, perhaps an older generation').hideHelp())
    .option(...YES);
  add({
    name: 'generations',
    description: 'list the NixOS generations of a host: which one runs, and which one boots next',
    examples: ['n3xctl host generations n1'],
    load: async () => (await import('./systems.ts')).generations,
  }).argument(...HOST);
  add({
    name: 'diff',
    description: 'show which units and packages differ between two systems of a host, and whether that needs a reboot',
    examples: ['n3xctl host diff n1', 'n3xctl host diff n1 --flake github:me/infra', 'n3xctl host diff n1 41 42'],
    notes: `The host builds its configuration and compares its running system with it. Nothing is switched.
With one generation, the running system is compared with that one.`,
    load: async () => (await import('./systems.ts')).diff,
  })
    .argument(...HOST)
    .argument('[from]', 'number of a generation')
    .argument('[to]', 'number of another one (default: the running system)')
    .option(...HOST_FLAKE);
  add({
    name: 'drift',
    description: 'check whether hosts run what their flake says, and whether a reboot is pending',
    examples: ['n3xctl host drift', 'n3xctl host drift n1 n2 --flake github:me/infra'],
    notes: `Each host evaluates its configuration and builds nothing.
The exit code is 0 without drift, 1 with drift, and 2 if a host could not be checked.`,
    load: async () => (await import('./systems.ts')).drift,
  })
    .argument('[host...]', 'names of the hosts (default: all hosts with NixOS)')
    .option(...HOST_FLAKE);
}

function addMaintenance(add: AddVerb): void {
  add({
    name: 'cordon',
    description: 'stop placing new VMs on a host',
    examples: ['n3xctl host cordon n1'],
    load: async () => (await import('./set.ts')).cordon,
  }).argument(...HOST);
  add({
    name: 'uncordon',
    description: 'place new VMs on a host again',
    examples: ['n3xctl host uncordon n1'],
    load: async () => (await import('./set.ts')).uncordon,
  }).argument(...HOST);
  withDrainFlags(
    add({
      name: 'drain',
      description: 'move all VMs off a host, a few at a time, and place no new ones there',
      destructive: true,
      work: DRAINED,
      examples: ['n3xctl host drain n1', 'n3xctl host drain n1 --deadline 30m --no-wait'],
      notes: 'Each VM keeps running until its new host has built it. "n3xctl host undrain" ends the drain.',
      load: async () => (await import('./drain.ts')).drain,
    }),
    'default: 4',
  );
  withDrainFlags(
    add({
      name: 'evacuate',
      description: 'move all VMs off a host as fast as possible',
      destructive: true,
      work: DRAINED,
      examples: ['n3xctl host evacuate n1', 'n3xctl host evacuate n1 --host-is-off'],
      notes: `On an unreachable host, VMs with --host-loss-grace may still run, so they wait for their grace.
--host-is-off ends that wait. If the host is on after all, these VMs run twice and may damage their data.`,
      load: async () => (await import('./drain.ts')).evacuate,
    }),
    'default: all',
  ).option('--host-is-off', 'you know that the unreachable host is off: do not wait for the grace of its VMs');
  add({
    name: 'undrain',
    description: 'end a drain or an evacuation, and place new VMs on the host again',
    examples: ['n3xctl host undrain n1'],
    load: async () => (await import('./drain.ts')).undrain,
  }).argument(...HOST);
  add({
    name: 'rekey',
    description: 'replace the keys of a host while its VMs keep running',
    destructive: true,
    aboutHosts: true,
    work: { until: 'the host has its new keys', waits: true },
    examples: ['n3xctl host rekey n1'],
    notes: 'An unreachable host does it when it returns. Console sessions through the host are closed.',
    load: async () => (await import('./rekey.ts')).rekey,
  }).argument(...HOST);
  add({
    name: 'resync',
    description: "replace a host's state if it differs from the others; its VMs keep running",
    destructive: true,
    aboutHosts: true,
    work: { until: 'a comparison confirms the new state', waits: true },
    examples: ['n3xctl host resync n3', 'n3xctl host resync n2 --from n1'],
    notes: 'Run it on another host. An unreachable host fetches the state when it returns.',
    load: async () => (await import('./resync.ts')).resync,
  })
    .argument(...HOST)
    .option('--from <host>', 'the server to trust, if no majority says which state is right');
  add({
    name: 'delete',
    description: 'delete a lost host, with its VMs and their data',
    destructive: true,
    aboutHosts: true,
    work: { until: 'the host is gone' },
    examples: ['n3xctl host delete n3', 'n3xctl host delete n3 --yes', 'n3xctl host delete n3 --compromised --yes'],
    notes: 'For a host that is up, use "n3xctl cluster leave".',
    load: async () => (await import('./remove.ts')).remove,
  })
    .argument(...HOST)
    .option('--force', 'delete the host even if it is up')
    .option('--compromised', 'cut the host off, ban its key, and revoke the keys and join tokens that it may know')
    .option(...YES);
}

function addPower(add: AddVerb): void {
  add({
    name: 'reboot',
    description: 'shut down the guests of a host, and reboot it',
    destructive: true,
    work: { until: 'the host is back', waits: true },
    examples: ['n3xctl host reboot n1', 'n3xctl host reboot n1 --drain'],
    notes: `VMs with data on the host wait for it. Other VMs that may fail over start elsewhere once their guests are off.
With --drain, VMs whose settings keep them on the host shut down and wait for it.
It is refused while the cluster would lose its quorum without the host, and during the host's turn in a rollout.
On the host itself, the command does not wait.`,
    load: async () => (await import('./reboot.ts')).reboot,
  })
    .argument(...HOST)
    .option('--drain', 'move its VMs away first, and undrain it afterwards')
    .option('--force', 'reboot even if the quorum or a rollout needs the host');
  add({
    name: 'run-alone',
    description: 'let the VMs of this host run without a quorum, when all other hosts are off',
    destructive: true,
    examples: ['n3xctl host run-alone', 'n3xctl host run-alone --yes'],
    notes: `Run it on the host itself. Its frozen VMs go on, and its other VMs start.
If other hosts are up and have a quorum, these VMs run twice and may damage their data.
It ends when the host has a quorum again, or when n3xd restarts.`,
    load: async () => (await import('./run-alone.ts')).runAlone,
  }).option(...YES);
}

function withDrainFlags(command: Command, parallelDefault: string): Command {
  return command
    .argument(...HOST)
    .option('--deadline <duration>', 'end the drain after this time, even if VMs are left, 1s to 7d')
    .option('--parallel <n>', `how many VMs to move at the same time, 1 to 256 (${parallelDefault})`);
}

function addDevices(add: AddVerb): void {
  add({
    name: 'devices',
    description: 'find the PCI and USB hardware of a host, and whether VMs can have it',
    examples: ['n3xctl host devices n1'],
    load: async () => (await import('./devices.ts')).devices,
  }).argument('<host>', 'name of the host');
}

function addOrphans(add: AddVerb, terminal: Terminal): void {
  const orphans = add({
    name: 'orphans',
    description: 'find leftovers of deleted microVMs, and microVMs that n3x does not manage',
    examples: ['n3xctl host orphans', 'n3xctl host orphans n1'],
    load: async () => (await import('./orphans.ts')).orphans,
  }).argument('[host]', 'name of the host (default: all reachable hosts)');
  verbsOf(
    orphans,
    terminal,
  )({
    name: 'delete',
    description: 'delete leftovers on a host',
    destructive: true,
    examples: ['n3xctl host orphans delete n1 --dry-run', 'n3xctl host orphans delete n1 default/v5-0 --yes'],
    notes: 'Running microVMs are never touched.',
    load: async () => (await import('./orphans.ts')).clean,
  })
    .argument(...HOST)
    .argument('[what...]', 'only these: data that was set aside, or microVMs and volumes of another cluster or host')
    .option('--dry-run', 'show what would be deleted, and delete nothing')
    .option('--force', 'also delete leftovers that n3x may not have made')
    .option(...YES);
}

function addShape(host: Command, terminal: Terminal): void {
  const add = verbsOf(host, terminal);
  add({
    name: 'shape',
    description: 'give the traffic between a host and the other hosts a link profile, for a limited time',
    destructive: true,
    work: { until: 'the host has confirmed it', waits: true },
    examples: ['n3xctl host shape n3 satellite --for 5m', 'n3xctl host shape n3 default'],
    notes: `It ends by itself, also without a quorum or n3xd. ssh and the traffic with other machines stay as they are.
It asks first if VMs may be frozen. "n3xctl whatif shape" tries it on a copy of the cluster.`,
    load: async () => (await import('./shape.ts')).shape,
  })
    .argument('<host>', 'name of the host')
    .addArgument(shapeArgument('ends the shaping'))
    .option('--for <duration>', 'when it ends, from 5s to 24h (default: 10m)')
    .option(...YES);
}
