/**
 * The allowed values of flags. They duplicate the model's schemas, so that start-up need not load those; a test
 * compares the two.
 */
import { nearest } from '@n3x/core/base/near-miss';
import { UsageError } from '../errors/usage-error.ts';

/** Hypervisors that help, completion and forms do not offer, because they lack too many features. They still work. */
export const UNLISTED_HYPERVISORS = ['crosvm', 'kvmtool', 'stratovirt', 'alioth'] as const;
/** Hypervisors a VM may ask for. */
export const HYPERVISORS = ['qemu', 'cloud-hypervisor', 'firecracker', ...UNLISTED_HYPERVISORS] as const;
/** File systems of a volume. */
export const FILE_SYSTEMS = ['ext4', 'xfs', 'btrfs', 'ext2', 'ext3', 'vfat', 'none'] as const;
/** The settings of `volume set`. */
export const VOLUME_KEYS = ['replicate', 'replicas', 'snapshots', 'keep', 'backup'] as const;
/** The other VM managers whose files `vm import` reads. */
export const MANAGERS = ['proxmox', 'libvirt', 'incus'] as const;
/** Modes of a macvtap interface. */
export const MACVTAP_MODES = ['bridge', 'private', 'vepa', 'passthru'] as const;
export const HOST_ROLES = ['server', 'agent', 'auto'] as const;
/** Roles of users and keys. */
export const USER_ROLES = ['viewer', 'operator', 'deploy', 'member', 'owner', 'privileged', 'admin'] as const;
/** How a host is chosen for a VM. */
export const STRATEGIES = ['most-available', 'least-available', 'round-robin', 'manual'] as const;
/** When a VM whose process ended is started again. */
export const RESTART_POLICIES = ['always', 'on-failure', 'never'] as const;
/** What becomes of a VM whose host is lost. */
export const FAILOVER_MODES = ['restart', 'off', 'stay'] as const;
/** The failure domains across which a placement rule can spread VMs. */
export const DOMAINS = ['host', 'zone'] as const;
/** The Nix systems (platforms) that a host can have. */
export const SYSTEMS = ['x86_64-linux', 'aarch64-linux'] as const;
/** What `top` sorts by. */
export const USAGE_ORDERS = ['cpu', 'memory', 'disk', 'network', 'name'] as const;
/** The moments that `vm explain` can describe: the present, or when the VM's host was chosen. */
export const EXPLAINED_AS_OF = ['now', 'decision'] as const;
/** What an event may be about. */
export const EVENT_KINDS = [
  'cluster',
  'host',
  'vm',
  'vmset',
  'secret',
  'image',
  'backup',
  'backupschedule',
  'backuptarget',
  'channel',
  'device',
  'follow',
  'install',
  'bootimage',
  'token',
  'user',
  'key',
  'policy',
  'lock',
  'mirror',
  'network',
  'project',
  'rollout',
  'snapshot',
  'volume',
] as const;

/** What a rollout does about hosts that are unreachable. */
export const OFFLINE_MODES = ['skip', 'wait'] as const;
/** Shells that a completion script can be made for. */
export const SHELLS = ['bash', 'zsh', 'fish'] as const;

/** How a probe is written. */
export const PROBE_FORMS =
  'process, notify, agent, console:REGEX, tcp:PORT, http:PORT[/PATH], command:PROGRAM [ARGUMENT...]';

/** The checks of `cluster test` that `--only` can name. */
export const TEST_PARTS = ['boot', 'disk', 'snapshot', 'backup', 'migration', 'network', 'nixos', 'failover'] as const;

/** Returns `text` if it is one of `words`. Otherwise throws a `UsageError` that lists them. */
export function parseChoice<T extends string>(flag: string, text: string, words: readonly T[]): T {
  const found = words.find((word) => word === text);
  if (found !== undefined) return found;
  const near = nearest(text, words);
  const hint = near === undefined ? '' : ` (did you mean ${near}?)`;
  throw new UsageError(`${flag}: "${text}" is not one of ${words.join(', ')}${hint}`);
}
