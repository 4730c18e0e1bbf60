/** The flags that describe a VM, in the groups that help shows, the common ones first. */
import { type Command, Option } from 'commander';
import {
  FAILOVER_MODES,
  HYPERVISORS,
  PROBE_FORMS,
  RESTART_POLICIES,
  STRATEGIES,
  SYSTEMS,
} from '../../arguments/choices.ts';
import { acceptFlag } from '../spellings.ts';
import { repeated } from '../verb.ts';

/** The group of the common flags, which help shows first. */
const COMMON = 'Options:';
/** Values of the flags that go with a guest described by flags, not with one from a flake. */
const INLINE = ['hypervisor', 'disk', 'volume', 'net', 'forward', 'module', 'nixpkgs', 'microvm', 'sshKey'];

/** Adds the flags. Options that are added later are common ones again. */
export function withSpecFlags(command: Command): Command {
  common(acceptFlag(command, '--publish <ports>', 'forward'));
  guest(command.optionsGroup('Guest:'));
  network(command.optionsGroup('Network:'));
  placement(command.optionsGroup('Placement:'));
  failover(command.optionsGroup('When room is short or a host fails:'));
  health(command.optionsGroup('Health and restarts:'));
  return command.optionsGroup(COMMON);
}

/** Of flags with fixed choices, the word with which `vm update` removes the setting. */
const REMOVING_CHOICES = { system: 'any', strategy: 'default', failover: 'default', restart: 'default' } as const;

/** Lets flags with fixed choices also remove their setting. */
export function withRemovingChoices(command: Command): Command {
  for (const [name, word] of Object.entries(REMOVING_CHOICES)) {
    const option = command.options.find((one) => one.attributeName() === name);
    option?.choices([...(option.argChoices ?? []), word]);
  }
  return command;
}

/** Adds the flags for updates of sets. */
export function withSetFlags(command: Command): Command {
  return command
    .optionsGroup('Sets of VMs:')
    .option('--max-unavailable <n>', 'how many VMs of a set an update may stop at the same time (new sets: 1)')
    .addOption(
      new Option(
        '--on-failure <action>',
        'if an update fails on one VM, roll all back or stop there (new sets: rollback)',
      ).choices(['rollback', 'pause']),
    )
    .optionsGroup(COMMON);
}

function common(command: Command): void {
  command
    .optionsGroup(COMMON)
    .addOption(
      new Option(
        '--flake <ref>',
        'flake that defines the guest: REF[#NAME], where NAME defaults to the name of the VM',
      ).conflicts(INLINE),
    )
    .option('--vcpu <n>', 'virtual CPUs (default: 1)')
    .option('--memory <size>', 'memory, for example 512M or 4G (default: 1G)')
    .option(
      '--disk <size>',
      'a new VM keeps all its files on a disk of this size, from 256M (default: it starts empty each time)',
    )
    .addOption(
      repeated(
        '--volume <volume>',
        'further disk: NAME:SIZE[:MOUNT[:FSTYPE]], or name=NAME,size=SIZE and mount=, fs=, pool=, from=VOLUME, keep',
      ),
    )
    .addOption(repeated('--forward <ports>', 'forward a port of the host to the guest: [HOST:]GUEST[/udp]'))
    .addOption(repeated('--module <module>', 'NixOS module for the guest: a file, or FLAKE#ATTRIBUTE'))
    .addOption(
      repeated('--ssh-key <key>', 'public key that may log in as root: a file or the key (default: your own keys)'),
    )
    .option('--no-ssh', 'no ssh server and no login')
    .option('--host <host>', 'run only on this host')
    .addOption(repeated('--label <key=value>', 'label of the VM'));
}

function guest(command: Command): void {
  command
    .addOption(new Option('--hypervisor <name>', 'hypervisor (default: qemu)').choices(HYPERVISORS))
    .addOption(repeated('--secret <secret-name>', "secret of the VM's project, as a file in /run/n3x/secrets"))
    .option('--nixpkgs <ref>', 'nixpkgs to build the guest from')
    .option('--microvm <ref>', 'microvm.nix to build the guest with');
}

function network(command: Command): void {
  command
    .addOption(
      repeated(
        '--net <interface>',
        'interface: user, network=NAME, tap, bridge:BRIDGE, macvtap:LINK[:MODE] or none. Add ,network=NAME and ,address=IP to all but user, and ,routed to tap',
      ),
    )
    .addOption(repeated('--network <network>', 'with --flake: reserve addresses of a network, NAME[,address=IP]'));
}

function placement(command: Command): void {
  command
    .option('--zone <zone>', 'run only in this zone; short for --require zone=ZONE')
    .addOption(repeated('--require <key=value>', 'run only on hosts with this label'))
    .addOption(new Option('--system <system>', 'run only on hosts of this system').choices(SYSTEMS))
    .addOption(repeated('--feature <feature>', 'run only on hosts with this feature, for example kvm'))
    .addOption(repeated('--near <key=value>', 'affinity: run only beside another VM with this label'))
    .addOption(repeated('--apart <key=value>', 'anti-affinity: never run beside another VM with this label'))
    .addOption(repeated('--at-most <limit>', 'limit VMs with a label per host or zone: N:KEY=VALUE[:host|zone]'))
    .addOption(
      new Option('--strategy <strategy>', "how to choose the host (default: the cluster's)").choices(STRATEGIES),
    )
    .addOption(repeated('--prefer <label>', 'prefer hosts with this label: KEY=VALUE[:WEIGHT]'))
    .addOption(repeated('--spread <label>', 'prefer to spread VMs with this label: KEY=VALUE[:host|zone][:WEIGHT]'))
    .addOption(repeated('--pack <label>', 'prefer to pack VMs with this label together, written like --spread'))
    .option('--cost-weight <weight>', 'prefer cheap hosts, 1 to 1000');
}

function failover(command: Command): void {
  command
    .option('--priority <n>', 'scheduling priority, -1000 to 1000; higher may preempt lower (default: 0)')
    .option('--disposable', 'may lose its disks if a VM with a higher priority preempts it')
    .addOption(
      new Option(
        '--failover <mode>',
        'after its host fails, restart elsewhere or stay (default: restart; stay for VMs with volumes, their own flake or --host)',
      ).choices(FAILOVER_MODES),
    )
    .option('--host-loss-grace <duration>', 'how long to wait for a failed host before the restart elsewhere')
    .option(
      '--max-loss <duration>',
      'replicate its volumes, and restart elsewhere if at most this much of its writes is lost',
    );
}

function health(command: Command): void {
  command
    .option('--ready <probe>', `how to tell that the guest has booted: ${PROBE_FORMS}`)
    .option('--ready-timeout <duration>', 'time limit for the boot; then the VM is unhealthy (default: 2m)')
    .option('--health <probe>', 'how to tell that a booted guest is healthy (default: same as --ready)')
    .option('--health-interval <duration>', 'time between two health checks (default: 5s)')
    .option('--health-timeout <duration>', 'time limit of one health check (default: 2s)')
    .option('--health-failures <n>', 'failed checks in a row until the VM is unhealthy (default: 3)')
    .option('--health-successes <n>', 'successful checks in a row until it is healthy again (default: 1)')
    .addOption(
      new Option('--restart <policy>', 'when to restart a VM whose process ended (default: always)').choices(
        RESTART_POLICIES,
      ),
    )
    .option('--restart-max <n>', 'give up after this many restarts within the window (default: 10)')
    .option('--restart-window <duration>', 'window in which restarts are counted (default: 10m)')
    .option('--restart-unhealthy <duration>', 'restart a VM that has been unhealthy this long (default: never)')
    .option('--stop-timeout <duration>', 'time limit for a shutdown; then the VM is killed (default: 1m)');
}
