/** Builds the errors for an unknown command or flag, with a suggestion of what was probably meant. */
import { nearest } from '@n3x/core/base/near-miss';
import type { Command } from 'commander';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { declareDeferred } from './deferred.ts';
import { commandNamed } from './spellings.ts';

/** Words of other tools, and their names in n3xctl. The first that a noun has is suggested. */
const SYNONYMS: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ['ps', ['list']],
  ['get', ['show']],
  ...['rm', 'delete', 'remove', 'destroy', 'undefine', 'purge'].map((word) => [word, ['delete', 'leave']] as const),
  ...['make', 'run', 'launch'].map((word) => [word, ['create']] as const),
  ...['change', 'modify', 'configure', 'config', 'apply'].map((word) => [word, ['set']] as const),
  ...['up', 'boot', 'resume'].map((word) => [word, ['start']] as const),
  ...['down', 'kill', 'halt', 'shutdown', 'poweroff', 'suspend'].map((word) => [word, ['stop']] as const),
  ...['reboot', 'reset'].map((word) => [word, ['restart']] as const),
  ...['exec', 'shell', 'login'].map((word) => [word, ['ssh']] as const),
  ...['stop', 'cancel'].map((word) => [word, ['abort']] as const),
  ['attach', ['console', 'attach']],
  ...['vnc', 'display', 'viewer'].map((word) => [word, ['screen']] as const),
  ['unlock', ['release']],
  ...['node', 'nodes', 'server', 'servers', 'machine'].map((word) => [word, ['host']] as const),
  ...['guest', 'guests', 'domain', 'instance', 'instances'].map((word) => [word, ['vm']] as const),
  ...['disk', 'disks', 'storage'].map((word) => [word, ['volume']] as const),
  ...['task', 'tasks', 'operation', 'operations', 'job', 'jobs'].map((word) => [word, ['work']] as const),
  ...['net', 'subnet'].map((word) => [word, ['network']] as const),
]);

/** The name of the verb or noun of `parent` that `word` stands for in n3xctl or in another tool. */
function resolveWord(parent: Command, word: string): string | undefined {
  return [word, ...(SYNONYMS.get(word) ?? [])].map((name) => commandNamed(parent, name)?.name()).find(Boolean);
}

/** Returns what the user probably meant. A verb without a noun, like `ls`, is looked up under `vm` first. */
function suggestion(parent: Command, word: string): string | undefined {
  const direct = resolveWord(parent, word);
  if (direct !== undefined) return direct;
  if (parent.parent === null) {
    declareDeferred(parent);
    const nouns = parent.commands.filter(({ commands }) => commands.length > 0);
    const preferredNouns = nouns.filter((noun) => noun.name() === (word === 'status' ? 'cluster' : 'vm'));
    for (const noun of [...preferredNouns, ...nouns]) {
      const verb = resolveWord(noun, word);
      if (verb !== undefined) return `${noun.name()} ${verb}`;
    }
  }
  return nearest(
    word,
    parent.commands.map((command) => command.name()),
  );
}

/** Verbs of n3xd: they work on the data of a host while n3xd is stopped there. */
const N3XD_VERBS: readonly string[] = ['restore', 'recover'];

/** Verbs that users know from Proxmox or Incus, with their equivalents in n3xctl. */
const EQUIVALENTS: ReadonlyMap<string, string> = new Map([
  ['volume restore', 'snapshot restore'],
  ['volume resize', 'volume grow'],
  ['volume replicate', 'volume set VOLUME replicate=5m'],
  ['vm restore', 'snapshot restore'],
  ['vm resize', 'vm update --vcpu N --memory SIZE, or volume grow'],
  ['vm backup', 'backup create'],
  ['vm file', 'vm copy'],
  ['vm device', 'vm update --device'],
  ['vm listsnapshot', 'snapshot list'],
  ['vm delsnapshot', 'snapshot delete'],
  ['snapshot rollback', 'restore'],
  ['snapshot take', 'create'],
  ['vm importdisk', 'image create'],
  ['vm template', 'vm clone'],
  ['vm terminal', 'vm console'],
  ['vm unlock', 'vm unprotect'],
  ['vm config', 'vm show, or vm update'],
  ['host restart', 'host reboot'],
  ...['usb', 'pci', 'gpu', 'share'].map((word) => [word, 'host devices, or device'] as const),
  ...['add', 'create', 'join'].map(
    (word) => [`host ${word}`, 'token create, and cluster join on the new host'] as const,
  ),
  ['host maintenance', 'host drain'],
  ['cluster evacuate', 'host drain'],
  ...['import', 'upload', 'pull', 'download'].map((word) => [`image ${word}`, 'image create'] as const),
  ['vzdump', 'backup create'],
  ['iso', 'image'],
  ['remote', 'context'],
  ['firewall', 'network acl'],
]);

/** The error lists the verbs of a noun that has at most this many. */
const LISTED_MAX = 5;

/** The error for `word`, which is no command of `parent`. */
export function unknownCommand(parent: Command, word: string): UsageError {
  const equivalent = EQUIVALENTS.get(parent.parent === null ? word : `${parent.name()} ${word}`);
  if (equivalent !== undefined) return new UsageError(`unknown command '${word}' (did you mean ${equivalent}?)`);
  if (N3XD_VERBS.includes(word)) {
    const hint = `n3xd does this, on a host where it is stopped: n3xd ${word} --help`;
    return new UsageError(`unknown command '${word}'`, hint);
  }
  const near = suggestion(parent, word);
  if (near !== undefined) return new UsageError(`unknown command '${word}' (did you mean ${near}?)`);
  const verbs = parent.commands.map((command) => command.name());
  return new UsageError(
    `unknown command '${word}'${verbs.length > LISTED_MAX ? '' : `: use one of ${verbs.join(', ')}`}`,
  );
}

/** Flags of Proxmox, Incus and virt-install, by the flag that n3xctl has for them. */
const FOREIGN_FLAGS: Readonly<Record<string, RegExp>> = {
  '--memory': /^(?:ram|mem)$/,
  '--vcpu': /^(?:cores|cpus?|sockets)$/,
  '--disk': /^(?:size|disk-size|(?:scsi|virtio|sata)\d)$/,
  '--net': /^(?:bridge|net\d)$/,
  '--host': /^(?:node|target)$/,
  '--to': /^(?:node|target)$/,
  '--pool': /^storage$/,
  '--device': /^(?:(?:usb|hostpci)\d?|pci|gpu|hostdev)$/,
  '--firmware': /^(?:bios|uefi)$/,
  '--os': /^(?:ostype|os-variant)$/,
  '--user-data': /^cicustom$/,
  '--label': /^tags?$/,
  '--forward': /^ports?$/,
  '--after': /^(?:startup|(?:start-)?order|depends(?:-on)?)$/,
};

/** The flag of a verb that does what `flag` does in another tool. */
export function equivalentFlagOf({ options }: Command, flag: string): string | undefined {
  const word = flag.replace(/^-+|=.*/gs, '');
  return options.find(({ long = '' }) => FOREIGN_FLAGS[long]?.test(word))?.long;
}

/** Flags of other tools that n3x does not need, by verb and flag, with what n3x does instead. */
export const NEEDLESS_FLAGS: ReadonlyMap<string, string> = new Map([
  ...['create --onboot', 'update --onboot', 'create --autostart', 'update --autostart'].map(
    (words) => [`vm ${words}`, 'a VM starts with its host unless you have stopped it'] as const,
  ),
  ['vm clone --full', 'a clone never depends on its source'],
]);
