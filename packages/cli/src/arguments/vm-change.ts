/** The flags of `vm update`, applied to an existing spec. */
import { formatSizeMib } from '@n3x/core/model/quantity';
import type { PathBase } from './flake-reference.ts';
import { parsePlacement } from './placement.ts';
import { editedLabels, splitRemovals, type VmChangeFlags, without } from './removals.ts';
import { UsageError } from './usage-error.ts';
import { flakeSource, INLINE_FLAGS, inlineSource, otherFields, written } from './vm-request.ts';
import { DISK_MOUNT, parseDisk, type VolumeInput } from './volume.ts';

/** A spec as the API gives it. */
type Spec = import('@n3x/core/api/schemas').VmView['spec'];
type SpecInput = import('@n3x/core/api/schemas').VmCreateRequest['spec'];

function describesGuest(flags: VmChangeFlags): string[] {
  const inline: string[] = INLINE_FLAGS.filter((flag) => flags[flag] !== undefined);
  return flags.ssh === false ? [...inline, 'noSsh'] : inline;
}

function changedSource(spec: Spec, name: string, flags: VmChangeFlags, base: PathBase): SpecInput['source'] {
  const { source } = spec;
  if (flags.flake !== undefined) {
    const before = source.kind === 'flake' ? source : undefined;
    const { networks } = before ?? {};
    return {
      ...(networks === undefined ? {} : { networks }),
      ...flakeSource(before?.attribute ?? name, flags.flake, flags.network, base),
    };
  }
  if (source.kind === 'flake' || describesGuest(flags).length === 0) return source;
  const { disk, ...others } = flags;
  const { interfaces, volumes, ...named } = inlineSource(others, base);
  // Ports need an interface for them, and the VM may have one already.
  const has = source.interfaces.some((one) => one.type === 'user' || (one.type === 'tap' && one.network !== undefined));
  const all = flags.net === undefined && has ? source.interfaces : interfaces;
  const { sshKeys, ...kept } = source;
  const login = flags.ssh === false || sshKeys === undefined ? {} : { sshKeys };
  const lists = { volumes: changedVolumes(name, source.volumes, disk, volumes), interfaces: all ?? source.interfaces };
  return { ...kept, ...login, ...named, ...lists };
}

/** `--volume` replaces the other volumes, and `--disk` changes only the size of the one at `/`. */
function changedVolumes(
  name: string,
  before: readonly VolumeInput[],
  disk: string | undefined,
  given: readonly VolumeInput[] | undefined,
): VolumeInput[] {
  const isRoot = ({ mountPoint }: VolumeInput) => mountPoint === DISK_MOUNT;
  const root = before.find(isRoot);
  const all = [...(given ?? before)];
  if (root !== undefined && !all.some((one) => isRoot(one) || one.name === root.name)) {
    all.splice(before.indexOf(root), 0, root);
  }
  if (disk === undefined) return all;
  if (root === undefined) {
    const size = disk === 'none' ? 'SIZE' : formatSizeMib(parseDisk(disk).sizeMib);
    const wayOut = `stop it, and run \`n3xctl volume create ${name} root:${size}:/\``;
    throw new UsageError(`--disk: ${name} has no disk, and an update adds no volume: ${wayOut}`);
  }
  if (disk === 'none') {
    const wayOut = `stop ${name}, and run \`n3xctl volume detach ${name}/${root.name}\``;
    throw new UsageError(`--disk: an update removes no volume: ${wayOut}`);
  }
  return all.map((one) => (isRoot(one) ? { ...one, sizeMib: parseDisk(disk).sizeMib } : one));
}

/**
 * The spec with the changes that the flags name; the rest stays. A list is replaced as a whole. The result is still to be
 * checked. Throws `UsageError` that names the flag.
 */
export function changedSpec(spec: Spec, name: string, given: VmChangeFlags, base: PathBase): unknown {
  const guest = describesGuest(given);
  if (spec.source.kind === 'flake' && given.flake === undefined && guest.length > 0) {
    throw new UsageError(`the guest of ${name} is defined by its flake: ${written(guest)} cannot change it`);
  }
  const { flags, paths } = splitRemovals(given);
  const { label, require, ...others } = flags;
  const before = spec.placement.requireLabels;
  const labels = editedLabels('--label', label, spec.labels);
  const required = editedLabels('--require', require, before);
  const whole = {
    ...others,
    ...(label === undefined || labels !== undefined ? {} : { label }),
    ...(require === undefined || required !== undefined ? {} : { require }),
  };
  const fields = otherFields(whole);
  const placement = parsePlacement(whole);
  // --zone changes that one label only.
  const kept = whole.require === undefined ? (required ?? before) : {};
  const changed = {
    ...spec,
    source: changedSource(spec, name, flags, base),
    ...fields,
    ...(labels === undefined ? {} : { labels }),
    // Each of them has several flags, and the parts that are not named stay.
    ...(fields.health === undefined ? {} : { health: { ...spec.health, ...fields.health } }),
    ...(fields.restart === undefined ? {} : { restart: { ...spec.restart, ...fields.restart } }),
    placement: { ...spec.placement, ...placement, requireLabels: { ...kept, ...placement?.requireLabels } },
  };
  return paths.reduce<unknown>(without, changed);
}
