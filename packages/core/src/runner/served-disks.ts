/**
 * Lets cloud-hypervisor take disks from qemu-storage-daemon, by vhost-user-blk. docs/internals/decisions/storage-daemon.md
 * has the reasons. The options are those of microvm.nix's lib/runners/cloud-hypervisor.nix.
 */

/** The files of a storage daemon, in the directory of its VM. */
export const STORAGE_DAEMON = {
  prefix: 'n3x-served-',
  control: 'n3x-served.sock',
  pid: 'n3x-served.pid',
  /** Its keeper leaves this when the daemon has ended before the guest. */
  lost: 'n3x-served.lost',
} as const;

/** A word as `lib.escapeShellArg` writes it. */
const WORD = /(?:'[^']*'|\\'|[^\s'\\])+/g;
const MEMORY = /(?<=\s'?--memory'?\s+)('?)(\w+=[^\s']*)\1(?=\s|$)/;
/** The options that the daemon takes over, or that say nothing about a disk's file. */
const KNOWN = ['path', 'direct', 'readonly', 'image_type', 'num_queues'];

/** A disk on a command line. */
export interface RunnerDisk {
  readonly path: string;
  readonly isDirect: boolean;
  readonly queues: number;
  /** Why a storage daemon cannot serve it. */
  readonly obstacle: string | undefined;
}

function optionsIn(word: string): Map<string, string> {
  const text = word.replace(/'([^']*)'|\\(')/g, '$1$2');
  return new Map(text.split(',').map((one) => [one.split('=')[0] ?? '', one.slice(one.indexOf('=') + 1)]));
}

function isOn(options: ReadonlyMap<string, string>, key: string): boolean {
  return /^(?:on|true)$/i.test(options.get(key) ?? '');
}

function obstacleOf(options: ReadonlyMap<string, string>, command: string): string | undefined {
  if (isOn(options, 'readonly')) return 'its disk is read-only';
  // Without the option, the hypervisor would have found the format by the image's content.
  if (!options.has('image_type')) return 'its microvm.nix is older than March 2026, and does not name its format';
  if (options.get('image_type') !== 'raw') return 'its image is not raw';
  if (options.has('serial')) return 'its disk has a serial number, which the guest would lose';
  const other = options.keys().find((key) => !KNOWN.includes(key));
  if (other !== undefined) return `its disk has the option ${other}`;
  return MEMORY.test(command) && !command.includes('--memory-zone') ? undefined : 'its memory cannot be shared';
}

export function disksIn(command: string): RunnerDisk[] {
  return [...command.matchAll(WORD)].flatMap(([word]) => {
    const options = optionsIn(word);
    const path = options.get('path');
    const queues = Number(options.get('num_queues') ?? 1);
    const isDirect = isOn(options, 'direct');
    return path === undefined ? [] : { path, isDirect, queues, obstacle: obstacleOf(options, command) };
  });
}

/** The socket on which the daemon serves the disk with this place among the served ones, or a later one with this uid. */
export function servedSocket(key: number | string): string {
  return `${STORAGE_DAEMON.prefix}${key}.sock`;
}

/** The command in which these disks come from the daemon. They keep their order, and so their names in the guest. */
export function withServedDisks(command: string, disks: readonly RunnerDisk[]): string {
  if (disks.length === 0) return command;
  // The daemon reads and writes the guest's memory, which then cannot be merged with that of others.
  const shared = command.replace(MEMORY, (_, _quote, word: string) => {
    const kept = word.split(',').filter((one) => !/^(?:shared|mergeable)=/.test(one));
    return `'${[...kept, 'shared=on'].join(',')}'`;
  });
  return shared.replace(WORD, (word) => {
    const position = disks.findIndex(({ path }) => path === optionsIn(word).get('path'));
    const disk = disks[position];
    return disk ? `'vhost_user=on,socket=${servedSocket(position)},num_queues=${disk.queues}'` : word;
  });
}
