/** Defines the verbs for machines that are not hosts yet. */
import { Option } from 'commander';
import { HOST_ROLES } from '../../sdk/requests/choices.ts';
import { type AddVerb, repeated, YES } from '../../verbs/verb.ts';

const FLAKE = [
  '--flake <flake>',
  'flake with the configurations (default: the flake of the last discovery, as it is now)',
] as const;

/** Adds `host discover`, `host accept` and `host reject`. */
export function addNewMachines(add: AddVerb): void {
  add({
    name: 'discover',
    description: 'let unknown machines boot the installer from the network, or start it over ssh',
    destructive: true,
    work: { until: 'the installer is built', waits: true },
    examples: [
      'n3xctl host discover --flake github:me/infra --for 30m',
      'n3xctl host discover ssh://root@oldbox',
      'n3xctl host discover --stop',
    ],
    notes: 'The installer touches no disk before "n3xctl host accept".',
    load: async () => (await import('./discover.ts')).discover,
  })
    .argument('[url]', 'a machine that runs another Linux, as ssh://root@MACHINE')
    .option(...FLAKE)
    .option('--installer <configuration>', 'the installer in nixosConfigurations', 'installer')
    .option('--for <duration>', 'how long to offer the installer after its build, 1s to 7d', '30m')
    .option('--stop', 'stop offering the installer now')
    .option(...YES);
  add({
    name: 'accept',
    description: 'install a discovered machine, and let it join',
    destructive: true,
    work: { until: 'the machine has joined' },
    examples: ['n3xctl host accept 7KQM-4TXD --name n4 --class edge --wipe main=S4EWNX0R1 --wait'],
    notes: `--wipe destroys all data on that disk, without a further question. The permission ends when the machine restarts.
Without --wipe, the disks must have the layout already, and keep their data.`,
    load: async () => (await import('./accept.ts')).accept,
  })
    .argument('<code>', 'the code on its screen, or its MAC')
    .requiredOption('--name <name>', 'name of the new host')
    .option('--class <class>', 'its configuration in nixosConfigurations, unless one has its name')
    .addOption(repeated('--wipe <disk=serial>', 'the serial number for a disk of the layout'))
    .addOption(repeated('--file <path=secret>', 'write a secret into this file once, such as the key for sops-nix'))
    .addOption(new Option('--role <role>', 'its role (default: agent)').choices(HOST_ROLES))
    .option(...FLAKE)
    .option('--dry-run', 'check everything, and change nothing');
  add({
    name: 'reject',
    description: 'undo "host accept" for a machine that has not joined',
    destructive: true,
    examples: ['n3xctl host reject n4'],
    load: async () => (await import('./accept.ts')).reject,
  }).argument('<install>', 'the name under which it was accepted');
}
