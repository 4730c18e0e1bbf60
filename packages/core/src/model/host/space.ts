/**
 * Detects when a file system that a host needs is short of bytes or inodes, and suggests a remedy. Pools are not
 * covered here: they have their own reserve.
 */

import { z } from 'zod';
import { shellWord } from '../../base/shell.ts';

const MIB = 1_048_576;
const GIB = 1024 * MIB;
/**
 * A shortage ends only when the free amount reaches this multiple of its limit, so that small changes around the limit
 * cause no stream of reports.
 */
const RECOVERY_FACTOR = 1.5;

/** The Nix store, `/boot`, the data directory, and the state directory of the VMs. */
export const SPACE_PLACES = ['store', 'boot', 'data', 'state'] as const;
/** A directory that a host needs. */
export type SpacePlace = (typeof SPACE_PLACES)[number];
const RESOURCES = ['bytes', 'inodes'] as const;
/** Maximum number of shortages of one host. */
export const SHORTAGES_MAX = SPACE_PLACES.length * RESOURCES.length;

/** A shortage. It leaves out the measured amounts, because each change to it costs an entry in the log. */
export const shortageSchema = z.strictObject({
  /** The places that share the file system. */
  places: z.array(z.enum(SPACE_PLACES)).max(SPACE_PLACES.length),
  /** A directory on it. */
  path: z.string().max(4096),
  resource: z.enum(RESOURCES),
  /** Whether writes are about to fail. */
  isExhausted: z.boolean(),
});
export type Shortage = z.infer<typeof shortageSchema>;

/** The size of a file system in bytes or inodes, and what users other than root can still take. */
export interface Availability {
  readonly size: number;
  readonly free: number;
}

/** A measured file system. One without a fixed number of inodes, such as btrfs or FAT, has 0 of them. */
export interface FileSystemSpace extends Pick<Shortage, 'places' | 'path'> {
  readonly bytes: Availability;
  readonly inodes: Availability;
}

/**
 * Returns the free amounts below which a resource is low, and exhausted. They are capped, so that a large disk is not
 * reported just because a small percentage is free.
 */
function limitsOf(space: FileSystemSpace, resource: Shortage['resource']): { low: number; exhausted: number } {
  const { size } = space[resource];
  if (resource === 'inodes') return { low: Math.min(size / 20, 100_000), exhausted: Math.min(size / 20, 100) };
  // A partition for /boot needs room for the next few kernels and initrds.
  return isBootPartition(space)
    ? { low: Math.min(size / 4, 256 * MIB), exhausted: 32 * MIB }
    : { low: Math.min(size / 10, 5 * GIB), exhausted: 64 * MIB };
}

function isBootPartition({ places }: Pick<Shortage, 'places'>): boolean {
  return places.length === 1 && places[0] === 'boot';
}

/**
 * Returns the shortages of a file system. `before` holds the host's previous shortages, each of which lasts until
 * clearly more is free.
 */
export function shortagesOf(space: FileSystemSpace, before: readonly Shortage[] = []): Shortage[] {
  const { places, path } = space;
  return RESOURCES.flatMap((resource) => {
    const previous = before.find(
      (one) => one.resource === resource && one.places.some((place) => places.includes(place)),
    );
    const { low, exhausted } = limitsOf(space, resource);
    const isBelow = (limit: number, wasBelow = false) =>
      space[resource].free < limit * (wasBelow ? RECOVERY_FACTOR : 1);
    const isExhausted = isBelow(exhausted, previous?.isExhausted);
    return isExhausted || isBelow(low, previous !== undefined) ? [{ places, path, resource, isExhausted }] : [];
  });
}

/**
 * Frees space in the Nix store. Without `--delete-older-than`, every NixOS generation would stay. With it, the previous
 * system still stays.
 */
export const COLLECT_GARBAGE = 'nix-collect-garbage --delete-older-than 7d';
const SYSTEM_PROFILE = '/nix/var/nix/profiles/system';
/**
 * Frees space in /boot. It keeps three generations and reinstalls the boot loader, because only that removes the
 * kernels of deleted generations.
 */
const FREE_BOOT_COMMAND = `nix-env -p ${SYSTEM_PROFILE} --delete-generations +3 && ${SYSTEM_PROFILE}/bin/switch-to-configuration boot`;

/** The shell command that frees a file system, or else shows what fills it. */
export function shortageRemedy(shortage: Pick<Shortage, 'places' | 'path' | 'resource'>): string {
  const { places, path, resource } = shortage;
  if (places.includes('store')) return COLLECT_GARBAGE;
  if (isBootPartition(shortage)) return FREE_BOOT_COMMAND;
  return `du -xh${resource === 'inodes' ? ' --inodes' : ''} -d 2 "$(stat -c %m ${shellWord(path)})" | sort -h | tail`;
}

const PLACE_NAMES: Readonly<Record<SpacePlace, string>> = {
  store: 'the Nix store',
  boot: '/boot',
  data: 'the data directory',
  state: "the VMs' state directory",
};

/** Names a file system by its places, or else by its path. */
export function fileSystemText({ places, path }: Pick<Shortage, 'places' | 'path'>): string {
  const names = places.map((place) => PLACE_NAMES[place]);
  const last = names.pop() ?? path;
  return `the file system of ${names.length === 0 ? last : `${names.join(', ')} and ${last}`}`;
}

/** The message of the warnings `SpaceLow` and `SpaceExhausted`. */
export function shortageText(shortage: Shortage): string {
  const what = `${shortage.isExhausted ? 'has almost no' : 'is running out of'} ${shortage.resource === 'bytes' ? 'space' : 'inodes'}`;
  return `${fileSystemText(shortage)} ${what}: run \`${shortageRemedy(shortage)}\` there, and see docs/reference/disk-space.md`;
}
