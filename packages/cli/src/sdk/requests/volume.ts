/** Parses the volume flags of a VM, such as `--disk` and `--volume`. */
import { formatSizeMib, parseSizeMib } from '@n3x/core/model/quantity';
import { DISK_BUSES, ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { DISK_RATE_MAX } from '@n3x/core/model/vm/hardware-revision';
import type { VmSpecInput } from '@n3x/core/model/vm/vm';
import { DISK_MIB_MIN } from '@n3x/core/model/volume/root-disk';
import { UsageError } from '../errors/usage-error.ts';
import { FILE_SYSTEMS, parseChoice } from './choices.ts';

type InlineInput = Extract<VmSpecInput['source'], { kind: 'inline' }>;
/** A volume as the API takes it. */
export type VolumeInput = NonNullable<InlineInput['volumes']>[number];

/** A parsed `--volume`. It may lack a size if `from` names an existing volume, which has one already. */
export type ParsedVolume = Omit<VolumeInput, 'sizeMib'> & { readonly sizeMib?: number };

const EXAMPLES = 'for example data:10G:/var/lib/data:ext4, or name=data,size=10G,mount=/var/lib/data,pool=fast,keep';

/** Reads a size into MiB. Throws `UsageError`; `flag` is named in it. */
export function parseSize(flag: string, text: string): number {
  const size = parseSizeMib(text);
  if (!size.ok) throw new UsageError(`${flag}: ${size.reason}`);
  return size.mib;
}

/** Throws `UsageError` if the size of a disk has no unit, because users of Proxmox mean GiB by a bare number. */
export function requireUnit(flag: string, text: string): void {
  const bare = /^\s*(\+?\d+(?:\.\d+)?)\s*$/.exec(text)?.[1];
  if (bare !== undefined)
    throw new UsageError(`${flag}: ${bare} needs a unit, such as ${bare}G for GiB or ${bare}M for MiB`);
}

/** Like {@link parseSize}, for a disk. */
export function parseDiskSize(flag: string, text: string): number {
  requireUnit(flag, text);
  return parseSize(flag, text);
}

/** Reads a rate like `100M` or `100MB/s` into MiB per second. Throws `UsageError`; `flag` is named in it. */
export function parseDiskRate(flag: string, text: string): number {
  const size = parseSizeMib(text.replace(/\/s$/, ''));
  if (size.ok && size.mib <= DISK_RATE_MAX) return size.mib;
  throw new UsageError(
    `${flag}: "${text}" is not a rate from 1M to ${formatSizeMib(DISK_RATE_MAX)}: write it like 100M`,
  );
}

/** The mount point of the volume that `--disk` makes. */
export const DISK_MOUNT = '/';

/** Reads `--disk SIZE`: the volume that holds all files of a guest. Throws `UsageError`. */
export function parseDisk(text: string): VolumeInput {
  const sizeMib = parseDiskSize('--disk', text);
  if (sizeMib >= DISK_MIB_MIN) return { name: ROOT_VOLUME, sizeMib, mountPoint: DISK_MOUNT };
  const hint = /^\d+M$/.test(text) ? `; did you mean ${sizeMib}G?` : '';
  throw new UsageError(`--disk: "${text}" is too small for a guest: the minimum is ${DISK_MIB_MIN}M${hint}`);
}

/** Reads a mount point. Throws `UsageError`; `flag` is named in it. */
export function parseMountPoint(flag: string, text: string): string {
  if (/,(?:(?:keep|ro|rw|read-?only)(?:,|$)|[a-z]+=)/.test(text))
    throw new UsageError(`${flag}: the mount point "${text}" ends with an option: name each part, ${EXAMPLES}`);
  if (text.startsWith('/')) return text;
  throw new UsageError(`${flag}: the mount point "${text}" is not an absolute path`);
}

/** Reads `NAME:SIZE[:MOUNT[:FSTYPE]]`. */
function parseShort(flag: string, text: string): ParsedVolume {
  const [name, size, mount, fsType, ...rest] = text.split(':');
  if (!name || !size || rest.length > 0 || mount === '' || fsType === '') {
    throw new UsageError(`${flag}: "${text}" is not NAME:SIZE[:MOUNT[:FSTYPE]], ${EXAMPLES}`);
  }
  return {
    name,
    sizeMib: parseDiskSize(flag, size),
    ...(mount === undefined ? {} : { mountPoint: parseMountPoint(flag, mount) }),
    ...(fsType === undefined ? {} : { fsType: parseChoice(flag, fsType, FILE_SYSTEMS) }),
  };
}

const KEYS = ['name', 'size', 'mount', 'fs', 'pool', 'keep', 'from', 'image', 'bus'] as const;

/** Splits `name=NAME,size=SIZE[,...]` into its keys and values. `keep` has no value, and maps to the empty string. */
function parsePairs(flag: string, text: string): Map<string, string> {
  const values = new Map<string, string>();
  for (const part of text.split(',')) {
    const at = part.indexOf('=');
    const key = at < 0 ? part : part.slice(0, at);
    if (!KEYS.some((known) => known === key)) {
      throw new UsageError(`${flag}: "${key}" is not one of ${KEYS.join(', ')}, ${EXAMPLES}`);
    }
    if (values.has(key)) throw new UsageError(`${flag}: ${key} is given twice`);
    // `keep` must have no value, and every other key must have one.
    if ((key === 'keep') !== at < 0) {
      throw new UsageError(key === 'keep' ? `${flag}: keep takes no value` : `${flag}: ${key} needs a value`);
    }
    values.set(key, at < 0 ? '' : part.slice(at + 1));
  }
  return values;
}

/** Reads `NAME:SIZE[:MOUNT[:FSTYPE]]` or `name=NAME,size=SIZE[,mount=PATH][,fs=TYPE][,pool=POOL][,keep][,from=VOLUME]`. Throws `UsageError`; `flag` is named in it. */
export function parseVolume(text: string, flag = '--volume'): ParsedVolume {
  if (!/^[a-z]+=/.test(text)) return parseShort(flag, text);
  const values = parsePairs(flag, text);
  const [name, size, mount, fsType] = ['name', 'size', 'mount', 'fs'].map((key) => values.get(key));
  const [pool, from, image, bus] = ['pool', 'from', 'image', 'bus'].map((key) => values.get(key));
  if (!name || (size === undefined && from === undefined)) {
    throw new UsageError(`${flag}: "${text}" needs a name, and either a size or from=VOLUME, ${EXAMPLES}`);
  }
  return {
    name,
    ...(image === undefined ? {} : { image, fsType: 'none' }),
    ...(bus === undefined ? {} : { bus: parseChoice(flag, bus, DISK_BUSES) }),
    ...(size === undefined ? {} : { sizeMib: parseDiskSize(flag, size) }),
    ...(mount === undefined ? {} : { mountPoint: parseMountPoint(flag, mount) }),
    ...(fsType === undefined ? {} : { fsType: parseChoice(flag, fsType, FILE_SYSTEMS) }),
    ...(pool === undefined ? {} : { pool }),
    ...(from === undefined ? {} : { from }),
    ...(values.has('keep') ? { keep: true } : {}),
  };
}
