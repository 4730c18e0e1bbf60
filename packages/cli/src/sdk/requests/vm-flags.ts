/**
 * The table of all flags of a VM. A new flag is one row, built with the methods of `VmFlag`. A row gives the flag's
 * help, the field of the spec that it sets, its parser, the words with which `vm update` removes the setting, and
 * whether it describes the guest and so conflicts with `--flake`.
 */
import { DISK_BUSES, FIRMWARES, GUEST_SYSTEMS, NIC_MODELS } from '@n3x/core/model/vm/boot-limits';
import { DISK_CACHES, FIRST_HARDWARE, NET_QUEUES_MAX, NEWEST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import { parseBootOrder, parsePasswordHash } from './boot.ts';
import {
  FAILOVER_MODES,
  HYPERVISORS,
  PROBE_FORMS,
  RESTART_POLICIES,
  STRATEGIES,
  SYSTEMS,
  UNLISTED_HYPERVISORS,
} from './choices.ts';
import { parseSeconds } from './duration.ts';
import { all, each, one, oneOf, VmFlag, wholeNumber } from './flag-kinds.ts';
import { parseLabels } from './labels.ts';
import { parseModule, parseSshKeys, parseWholeFlake, readUserData } from './local-input.ts';
import { parseForward, parseInterfaces } from './network.ts';
import {
  parseAffinity,
  parseLimit,
  parseMaxLoss,
  parsePair,
  parsePrefer,
  parsePriority,
  WEIGHT_MAX,
} from './placement.ts';
import { parseProbe } from './probe.ts';
import { parseShare } from './share.ts';
import { parseDiskRate, parseSize } from './volume.ts';

const flag = (usage: string, help: string) => new VmFlag(usage, help);
const SECONDS = one((name, text) => parseSeconds(name, text));
const verbatim = (_flag: string, text: string) => text;
const labelPair = (name: string, text: string) => parsePair(name, text, 'app=web');

/** The flags, by their heading in help. */
export const VM_FLAG_GROUPS: Readonly<Record<string, readonly VmFlag[]>> = {
  'Options:': [
    flag(
      '--flake <ref>',
      'flake that defines the guest: REF[#NAME], where NAME defaults to the name of the VM, or REF#HOST for a guest of its microvm.vms',
    ).at('source', 'ref'),
    flag('--vcpu <n>', 'virtual CPUs (default: 1)').sets('spec', 'vcpu', wholeNumber(1, 1024)),
    flag('--memory <size>', 'memory, for example 512M or 4G (default: 1G)').sets('spec', 'memoryMib', one(parseSize)),
    flag(
      '--disk <size>',
      'a new VM keeps all its files on a disk of this size, from 256M (default: it starts empty each time; with --image, 10G or the size of a larger image)',
    ).describesGuest(),
    flag(
      '--volume <volume>',
      'further disk: NAME:SIZE[:MOUNT[:FSTYPE]], or name=NAME,size=SIZE and mount=, fs=, pool=, image=, bus=, from=VOLUME, keep',
    )
      .at('source', 'volumes')
      .written({ repeats: true })
      .removedBy('none')
      .describesGuest(),
    flag(
      '--forward <ports>',
      "forward a port of the host to the guest: [HOST:]GUEST[/udp]. With ,cluster it is a port of the cluster's virtual IP",
    )
      .sets(
        'source',
        'forwards',
        each((_, text) => parseForward(text)),
      )
      .removedBy('none')
      .describesGuest(),
    flag('--module <module>', 'NixOS module for the guest: a file, or FLAKE#ATTRIBUTE')
      .sets(
        'source',
        'modules',
        each((_, text, base) => parseModule(text, base)),
      )
      .removedBy('none')
      .describesGuest(),
    flag('--ssh-key <key>', 'public ssh key that may log in as root: a file or the key (default: your own keys)')
      .sets(
        'source',
        'sshKeys',
        all((_, texts, base) => parseSshKeys(texts, base)),
      )
      .describesGuest(),
    flag('--no-ssh', 'no ssh server and no login'),
    flag('--host <host>', 'run only on this host').sets('placement', 'host', one(verbatim)).removedBy('any'),
    flag('--label <key=value>', 'label of the VM').sets('spec', 'labels', all(parseLabels)).removedBy('none'),
  ],
  'Guest:': [
    flag('--hypervisor <name>', 'hypervisor (default: qemu)')
      .sets('source', 'hypervisor', oneOf(HYPERVISORS, UNLISTED_HYPERVISORS))
      .describesGuest(),
    flag(
      '--cpu <model>',
      'host, x86-64-v2, x86-64-v2-AES, x86-64-v3, x86-64-v4 or a model of QEMU, then any ,+FLAG or ,-FLAG (default: the best that its hosts share)',
    )
      .sets('spec', 'cpu', one(verbatim))
      .removedBy('default')
      .describesGuest(),
    flag('--secret <secret-name>', "secret of the VM's project, as a file in /run/n3x/secrets")
      .sets(
        'spec',
        'secrets',
        all((_, names) => [...new Set(names)].sort()),
      )
      .removedBy('none'),
    flag('--device <device>', 'PCI or USB passthrough: a device from "n3xctl device list"')
      .sets('source', 'devices', each(verbatim))
      .removedBy('none')
      .describesGuest(),
    flag('--share <share>', 'folder from "n3xctl device list", and where the guest mounts it: NAME:/PATH')
      .sets('source', 'shares', each(parseShare))
      .removedBy('none')
      .describesGuest(),
    flag('--switch', 'a NixOS guest switches to each new build in place, and reboots only if it must')
      .sets(
        'spec',
        'switch',
        one((): true => true),
      )
      .removedBy('false'),
    flag('--nixpkgs <ref>', 'nixpkgs to build the guest from')
      .sets('source', 'nixpkgs', one(parseWholeFlake))
      .removedBy('default')
      .describesGuest(),
    flag('--microvm <ref>', 'microvm.nix to build the guest with')
      .sets('source', 'microvm', one(parseWholeFlake))
      .removedBy('default')
      .describesGuest(),
  ],
  'An image-based VM (it boots from a disk image, an ISO or the network):': [
    flag('--image <image>', 'source of its disk: an image, an entry of the catalogue like debian/13, or a file'),
    flag('--iso <image>', 'CD-ROM: an image or a file; an update changes it while the VM runs')
      .sets('boot', 'cdroms', all(parseDrives))
      .removedBy('none'),
    flag('--boot <devices>', 'boot order of disk, cdrom and net; net alone means disk,net (default: disk,cdrom)')
      .sets('boot', 'order', one(parseBootOrder))
      .removedBy('default'),
    flag('--user-data <file>', 'user-data for cloud-init, which runs most of it only at the first boot')
      .sets('boot', 'userData', one(readUserData))
      .removedBy('none'),
    flag('--password-hash <hash>', 'root password for the VNC console, from "openssl passwd -6"; set at the first boot')
      .sets('boot', 'passwordHash', one(parsePasswordHash))
      .removedBy('none'),
    flag(
      '--cloud-init <state>',
      'give it its name, ssh keys and addresses through cloud-init (default: on with --image)',
    ).sets('boot', 'cloudInit', { ...one((_, text) => text === 'on'), choices: ['on', 'off'] }),
    flag(
      '--os <system>',
      'windows gets Secure Boot, a TPM, local time, and devices that need no drivers (default: linux)',
    ).sets('boot', 'os', oneOf(GUEST_SYSTEMS)),
    flag('--firmware <firmware>', 'secure is UEFI with Secure Boot (default: uefi)').sets(
      'boot',
      'firmware',
      oneOf(FIRMWARES),
    ),
    flag('--tpm', 'give it a TPM 2.0').sets(
      'boot',
      'tpm',
      one((_, text) => text === 'true'),
    ),
    flag('--no-tpm', 'no TPM'),
    flag('--machine <type>', 'q35, i440fx, or a version like pc-q35-9.2 (default: q35)').sets(
      'boot',
      'machine',
      one(verbatim),
    ),
    flag('--disk-bus <bus>', 'bus of its disks (default: virtio)').sets('boot', 'diskBus', oneOf(DISK_BUSES)),
    flag('--nic <model>', 'model of its NICs (default: virtio)').sets('boot', 'nic', oneOf(NIC_MODELS)),
    flag(
      '--net-queues <n>',
      'queues of each virtio NIC on a tap or a network of n3x (default: one for each vCPU, up to 8)',
    )
      .sets('boot', 'netQueues', wholeNumber(1, NET_QUEUES_MAX))
      .removedBy('default'),
  ].map((row) => row.describesGuest()),
  'Hardware, with qemu:': [
    flag('--hardware <revision>', `revision of its virtual hardware (new VMs: ${NEWEST_HARDWARE})`)
      .sets('source', 'hardware', wholeNumber(FIRST_HARDWARE, NEWEST_HARDWARE))
      .removedBy('default'),
    flag('--disk-cache <mode>', "writeback uses the host's page cache (default: none, which is direct I/O)")
      .sets('source', 'diskCache', oneOf(DISK_CACHES))
      .removedBy('default'),
    flag('--disk-rate <size>', 'maximum throughput per second of all its volumes together, for example 100M')
      .sets('source', 'diskMibPerSecond', one(parseDiskRate))
      .removedBy('none', 'default', '0'),
    flag('--disk-iops <n>', 'maximum IOPS of all its volumes together')
      .sets('source', 'diskIops', wholeNumber(1, 10_000_000))
      .removedBy('none', 'default', '0'),
  ].map((row) => row.describesGuest()),
  'Network:': [
    flag(
      '--net <interface>',
      'interface: the name of a network, user, tap, bridge:BRIDGE, macvtap:LINK[:MODE] or none. Add ,network=NAME and ,address=IP to all but user, ,routed to tap, and ,mac=MAC or ,mac=auto to any',
    )
      .sets('source', 'interfaces', all(parseInterfaces))
      .describesGuest(),
    flag('--network <network>', 'with --flake: reserve addresses of a network, NAME[,address=IP]')
      .at('source', 'networks')
      .written({ repeats: true })
      .removedBy('none'),
    flag('--host-access', "let it act as its host: reach the loopback, the storage network and n3x's ports")
      .sets(
        'spec',
        'hostAccess',
        one((): true => true),
      )
      .removedBy('false'),
  ],
  'Placement:': [
    flag('--zone <zone>', 'run only in this zone; short for --require zone=ZONE')
      .at('placement', 'requireLabels', 'zone')
      .removedBy('any'),
    flag('--require <key=value>', 'run only on hosts with this label')
      .sets('placement', 'requireLabels', all(parseLabels))
      .removedBy('none'),
    flag('--system <system>', 'run only on hosts of this system')
      .sets('placement', 'system', oneOf(SYSTEMS))
      .removedBy('any'),
    flag('--emulate', 'with --system aarch64-linux: hosts of x86_64 may emulate the guest, which is slow')
      .sets(
        'placement',
        'emulate',
        one((): true => true),
      )
      .removedBy('false'),
    flag('--feature <feature>', 'run only on hosts with this feature, for example kvm')
      .sets('placement', 'features', each(verbatim))
      .removedBy('none'),
    flag('--near <key=value>', 'affinity: run only beside another VM with this label')
      .sets('placement', 'near', each(labelPair))
      .removedBy('none'),
    flag('--apart <key=value>', 'anti-affinity: never run beside another VM with this label')
      .sets('placement', 'apart', each(labelPair))
      .removedBy('none'),
    flag('--at-most <limit>', 'limit VMs with a label per host or zone: N:KEY=VALUE[:host|zone]')
      .sets('placement', 'limits', each(parseLimit))
      .removedBy('none'),
    flag('--strategy <strategy>', "how to choose the host (default: the cluster's)")
      .sets('placement', 'strategy', oneOf(STRATEGIES))
      .removedBy('default'),
    flag('--prefer <label>', 'prefer hosts with this label: KEY=VALUE[:WEIGHT]')
      .sets('placement', 'prefer', each(parsePrefer))
      .removedBy('none'),
    flag('--spread <label>', 'prefer to spread VMs with this label: KEY=VALUE[:host|zone][:WEIGHT]')
      .sets('placement', 'spread', each(parseAffinity))
      .removedBy('none'),
    flag('--pack <label>', 'prefer to pack VMs with this label together, written like --spread')
      .sets('placement', 'pack', each(parseAffinity))
      .removedBy('none'),
    flag('--cost-weight <weight>', 'prefer cheap hosts, 1 to 1000')
      .sets('placement', 'costWeight', wholeNumber(1, WEIGHT_MAX))
      .removedBy('default'),
  ],
  'Priority and high availability (HA):': [
    flag('--priority <n>', 'scheduling priority, -1000 to 1000; higher may preempt lower (default: 0)')
      .sets('spec', 'priority', one(parsePriority))
      .removedBy('default'),
    flag('--reserve', 'keep its vCPUs and memory while it is stopped, so that it can always start')
      .sets(
        'spec',
        'reserve',
        one((): true => true),
      )
      .removedBy('false'),
    flag('--disposable', 'any move, failover or preemption may delete its disks')
      .sets(
        'spec',
        'disposable',
        one(() => true),
      )
      .removedBy('false'),
    flag(
      '--shared-storage <path>',
      'all hosts have the same data in this path, so images and shares there do not prevent a move',
    )
      .sets(
        'spec',
        'sharedStorage',
        all((_, paths) => [...new Set(paths)].sort()),
      )
      .removedBy('none'),
    flag('--carry-secrets', 'take its credentialFiles and its shares of sops-nix or agenix to its other hosts')
      .sets(
        'spec',
        'carrySecrets',
        one((): true => true),
      )
      .removedBy('false'),
    flag(
      '--backup-exclude <place>',
      'an image, share, shared folder or device outside its volumes that backups may lack',
    )
      .sets(
        'spec',
        'backupExclude',
        all((_, places) => [...new Set(places)].sort()),
      )
      .removedBy('none'),
    flag(
      '--failover <mode>',
      'high availability: after its host fails, restart elsewhere, or wait for it with off. stay is off, and drains skip the VM too (default: restart; off for VMs with volumes, their own flake or --host)',
    )
      .sets('spec', 'failover', oneOf(FAILOVER_MODES))
      .removedBy('default'),
    flag('--host-loss-grace <duration>', 'how long it runs on a host that is cut off, before the restart elsewhere')
      .sets('spec', 'hostLossGraceSeconds', SECONDS)
      .removedBy('default'),
    flag(
      '--max-loss <duration>',
      'replicate its volumes, and restart elsewhere if at most this much of its writes is lost',
    )
      .sets('spec', 'maxLossSeconds', one(parseMaxLoss))
      .removedBy('none', 'off', 'default'),
  ],
  'Start order:': [
    flag('--after <vm>', 'start when this VM or set of its project is ready, and stop before it')
      .sets(
        'spec',
        'after',
        all((_, names) => [...new Set(names)].sort()),
      )
      .removedBy('none'),
    flag('--after-timeout <duration>', 'start anyway after waiting this long for --after (default: 5m)')
      .sets('spec', 'afterTimeoutSeconds', SECONDS)
      .removedBy('default'),
  ],
  'Health and restarts:': [
    flag('--ready <probe>', `how to tell that the guest has booted: ${PROBE_FORMS}`)
      .sets('spec', 'readiness', one(parseProbe))
      .removedBy('default'),
    flag(
      '--ready-timeout <duration>',
      'time limit for the boot; then the VM is unhealthy (default: 2m; image-based VM: 5m)',
    )
      .sets('spec', 'readyTimeoutSeconds', SECONDS)
      .removedBy('default'),
    flag('--health <probe>', 'how to tell that a booted guest is healthy (default: same as --ready)')
      .sets('health', 'probe', one(parseProbe))
      .removedBy('default'),
    flag('--health-interval <duration>', 'time between two health checks (default: 5s)')
      .sets('health', 'intervalSeconds', SECONDS)
      .removedBy('default'),
    flag('--health-timeout <duration>', 'time limit of one health check (default: 2s)')
      .sets('health', 'timeoutSeconds', SECONDS)
      .removedBy('default'),
    flag('--health-failures <n>', 'failed checks in a row until the VM is unhealthy (default: 3)')
      .sets('health', 'failures', wholeNumber(1, 100))
      .removedBy('default'),
    flag('--health-successes <n>', 'successful checks in a row until it is healthy again (default: 1)')
      .sets('health', 'successes', wholeNumber(1, 100))
      .removedBy('default'),
    flag(
      '--restart <policy>',
      'when to restart a VM whose process ended (default: always; on-failure for a new image-based VM)',
    )
      .sets('restart', 'policy', oneOf(RESTART_POLICIES))
      .removedBy('default'),
    flag('--restart-max <n>', 'give up after this many restarts within the window (default: 10)')
      .sets('restart', 'maxRestarts', wholeNumber(1, 64))
      .removedBy('default'),
    flag('--restart-window <duration>', 'window in which restarts are counted (default: 10m)')
      .sets('restart', 'windowSeconds', SECONDS)
      .removedBy('default'),
    flag('--restart-unhealthy <duration>', 'restart a VM that has been unhealthy this long (default: never)')
      .sets('restart', 'unhealthySeconds', SECONDS)
      .removedBy('default', 'never'),
    flag(
      '--stop-timeout <duration>',
      'kill the VM if a shutdown takes longer (default: the stop of a VM with data fails after 1m; image-based VM: 8m)',
    )
      .sets('spec', 'stopTimeoutSeconds', SECONDS)
      .removedBy('default'),
  ],
  'Sets of VMs:': [
    flag('--max-unavailable <n>', 'how many VMs of a set an update may stop at the same time (new sets: 1)'),
    flag(
      '--on-failure <action>',
      'if an update fails on one VM, roll back all, only that one, or none (new sets: rollback)',
    ).written({ choices: ['rollback', 'pause', 'keep'] }),
  ],
};

export const VM_FLAGS = Object.values(VM_FLAG_GROUPS).flat();

/** Returns the arguments that a flag was given. A flag without a value gives `true`, and its negation `false`. */
export function textsOf(flags: object, name: string): string[] {
  return [Reflect.get(flags, name) ?? []].flat().map(String);
}

/** Parses the values of `--iso`. Among several values, `none` stands for an empty drive (null). */
function parseDrives(_flag: string, texts: readonly string[]): (string | null)[] {
  return texts.map((text) => (text === 'none' && texts.length > 1 ? null : text));
}
