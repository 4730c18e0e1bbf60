/** The flags of `vm update`, applied to an existing spec. */

import { formatSizeMib } from '@n3x/core/model/quantity';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import { kindChangeText } from '@n3x/core/model/vm/ways-around';
import { UsageError } from '../errors/usage-error.ts';
import { parseAnnotations } from './annotations.ts';
import { changedDisks } from './boot.ts';
import type { Fields } from './flag-kinds.ts';
import type { PathBase } from './flake-reference.ts';
import { listEditFlags, withListEdits } from './list-edits.ts';
import { parseNetworkChoice, withKeptMacs } from './network.ts';
import { nameInProject } from './project-name.ts';
import { textsOf, VM_FLAGS } from './vm-flags.ts';
import { fieldsOf, flakeSource, guestFlags, hasFields, type VmFlags } from './vm-request.ts';
import { DISK_MOUNT, parseDisk, type VolumeInput } from './volume.ts';

/** A spec as the API gives it. */
type Spec = import('@n3x/core/api/schemas').VmView['spec'];
type SpecInput = import('@n3x/core/api/schemas').VmCreateRequest['spec'];

/** Returns the names of the given flags that describe the guest. */
function givenGuestFlags(flags: VmFlags): string[] {
  return [...guestFlags(flags), ...(flags.ssh === false ? ['--no-ssh'] : [])];
}

/**
 * Splits off the flags that remove a setting, such as `--host any`. Returns the remaining flags, and the spec paths to
 * remove. Throws `UsageError`.
 */
function splitRemovals(allFlags: VmFlags): { flags: VmFlags; paths: (readonly string[])[] } {
  const flags = { ...allFlags };
  const paths: (readonly string[])[] = [];
  for (const { name, long, path, removes } of VM_FLAGS) {
    const texts = textsOf(allFlags, name);
    const removalWord = removes.find((one) => texts.includes(one));
    // Among several `--iso` values, the removal word stands for an empty drive.
    if (removalWord === undefined || (name === 'iso' && texts.length > 1)) continue;
    if (texts.length > 1) throw new UsageError(`${long}: "${removalWord}" cannot go with other values`);
    // `--volume` covers only the additional disks, so the disk of `--disk` or `--image` stays.
    if (name === 'volume') flags.volume = [];
    else {
      Reflect.deleteProperty(flags, name);
      paths.push(path);
    }
  }
  return { flags, paths };
}

/** `value` without the field at `path`. */
function without(value: unknown, [field, ...rest]: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null || field === undefined) return value;
  const fields = new Map<string, unknown>(Object.entries(value));
  if (!fields.has(field)) return value;
  if (rest.length === 0) fields.delete(field);
  else fields.set(field, without(fields.get(field), rest));
  return Object.fromEntries(fields);
}

/**
 * Edits the labels in `before` if an argument has the form `KEY-`, which removes that label and keeps the others.
 * Otherwise returns undefined, because the arguments then replace all labels.
 */
function editedLabels(
  flag: string,
  texts: readonly string[] | undefined,
  before: Readonly<Record<string, string>>,
): Record<string, string> | undefined {
  if (texts?.some((text) => text.endsWith('-') && !text.includes('=')) !== true) return undefined;
  const labels = new Map(Object.entries(before));
  for (const [key, value] of Object.entries(parseAnnotations(texts, flag, 'label'))) {
    if (value === null) labels.delete(key);
    else labels.set(key, value);
  }
  return Object.fromEntries(labels);
}

/** Returns the `source` part of the spec after the update. Throws `UsageError`. */
function changedSource(
  { source }: Spec,
  name: string,
  flags: VmFlags,
  { source: set, boot }: Fields,
  base: PathBase,
): SpecInput['source'] {
  if (flags.flake !== undefined) {
    const before = source.kind === 'flake' ? source : undefined;
    const fromFlags = flakeSource(before?.attribute ?? nameInProject(name), flags.flake, flags.network, base);
    if (before === undefined) return fromFlags;
    // An attribute may name a NixOS configuration and one of the guests in it. If the flag names the same configuration
    // as before, keep the same guest, even if the VM was renamed.
    const { configuration, guest } = parseAttribute(before.attribute);
    const isSameConfiguration = guest !== undefined && fromFlags.attribute === configuration;
    return { ...before, ...fromFlags, attribute: isSameConfiguration ? before.attribute : fromFlags.attribute };
  }
  if (flags.network !== undefined) {
    if (source.kind === 'flake') return { ...source, networks: flags.network.map(parseNetworkChoice) };
    throw new UsageError(`--network is for a VM with a flake; for ${name} use --net network=NAME`);
  }
  if (source.kind === 'flake' || (givenGuestFlags(flags).length === 0 && flags.volume === undefined)) return source;
  const { volumes, ...named } = set;
  const interfaces = flags.net ? withKeptMacs(source.interfaces, flags.net) : source.interfaces;
  const { sshKeys, ...kept } = source;
  const keptSshKeys = flags.ssh === false || sshKeys === undefined ? {} : { sshKeys };
  const changed = { ...kept, ...keptSshKeys, ...named, interfaces };
  if (source.boot !== undefined)
    return {
      ...changed,
      boot: { ...source.boot, ...boot },
      volumes: changedDisks(name, source.volumes, flags, volumes),
    };
  if (hasFields(boot) || flags.image !== undefined) throw new UsageError(kindChangeText(name, source.volumes));
  return { ...changed, volumes: changedVolumes(name, source.volumes, flags.disk, volumes) };
}

/**
 * Returns the volumes of a generated NixOS VM after an update. `--disk` changes only the size of the volume at `/`, and
 * `--volume` replaces the other volumes.
 */
function changedVolumes(
  name: string,
  before: readonly VolumeInput[],
  disk: string | undefined,
  volumeFlags: readonly VolumeInput[] | undefined,
): VolumeInput[] {
  const isRoot = ({ mountPoint }: VolumeInput) => mountPoint === DISK_MOUNT;
  const root = before.find(isRoot);
  // `from` names the existing volume that was attached. An update cannot set it, so copy it from the old spec.
  const all = (volumeFlags ?? before).map((one) => {
    const from = before.find((old) => old.name === one.name)?.from;
    return from === undefined ? one : { ...one, from };
  });
  // Keep the root volume at its position if `--volume` does not list it.
  if (root !== undefined && !all.some((one) => isRoot(one) || one.name === root.name)) {
    all.splice(before.indexOf(root), 0, root);
  }
  if (disk === undefined) return all;
  if (root === undefined) {
    const size = disk === 'none' ? 'SIZE' : formatSizeMib(parseDisk(disk).sizeMib);
    const hint = `run \`n3xctl volume create ${name} root:${size}:/\`, and restart it`;
    throw new UsageError(`--disk: ${name} has no disk, and an update adds no volume: ${hint}`);
  }
  if (disk === 'none') {
    const hint = `stop ${name}, and run \`n3xctl volume detach ${name}/${root.name}\``;
    throw new UsageError(`--disk: an update removes no volume: ${hint}`);
  }
  return all.map((one) => (isRoot(one) ? { ...one, sizeMib: parseDisk(disk).sizeMib } : one));
}

/**
 * Returns the spec with the changes that the flags name. A list is replaced as a whole, except by `--add-NAME` and
 * `--remove-NAME`. The result is not validated yet. Throws `UsageError` that names the flag.
 */
export function changedSpec(spec: Spec, name: string, allFlags: VmFlags, base: PathBase): unknown {
  const guestFlagNames = [...givenGuestFlags(allFlags), ...listEditFlags(allFlags)];
  if (spec.source.kind === 'flake' && allFlags.flake === undefined && guestFlagNames.length > 0) {
    throw new UsageError(`the guest of ${name} is defined by its flake: ${guestFlagNames.join(', ')} cannot change it`);
  }
  const { flags, paths } = splitRemovals(allFlags);
  const { label, require, disk: _, ...others } = flags;
  const oldRequired = spec.placement.requireLabels;
  const labels = editedLabels('--label', label, spec.labels);
  const required = editedLabels('--require', require, oldRequired);
  // Pass on `--label` and `--require` only if they replace all labels. Edits of single labels were handled above.
  const replacingFlags = {
    ...others,
    ...(label === undefined || labels !== undefined ? {} : { label }),
    ...(require === undefined || required !== undefined ? {} : { require }),
  };
  const fields = fieldsOf(replacingFlags, base);
  const { placement, health, restart } = fields;
  // Without a replacing `--require`, keep the required labels, so that `--zone` changes only its own label.
  const keptRequired = replacingFlags.require === undefined ? (required ?? oldRequired) : {};
  const changed = {
    ...spec,
    source: changedSource(spec, name, flags, fields, base),
    ...fields.spec,
    ...(labels === undefined ? {} : { labels }),
    // `health` and `restart` each have several flags. Their fields that no flag names are kept.
    ...(hasFields(health) && { health: { ...spec.health, ...health } }),
    ...(hasFields(restart) && { restart: { ...spec.restart, ...restart } }),
    placement: { ...spec.placement, ...placement, requireLabels: { ...keptRequired, ...placement.requireLabels } },
  };
  return withListEdits(paths.reduce<unknown>(without, changed), spec, name, allFlags, base);
}

/**
 * Returns the `failover` setting to add so that an update keeps the VM's failover mode, or an empty object if none is
 * needed. The mode is fixed when the VM gets a host, but its default depends on other settings, which the update may
 * change.
 */
export async function keptFailover(before: Spec, spec: Spec): Promise<Pick<Spec, 'failover'>> {
  const { failoverFlagValue: failoverWord, vmFailover } = await import('@n3x/core/model/vm/vm');
  return before.failover !== undefined || spec.failover !== undefined || vmFailover(spec) === vmFailover(before)
    ? {}
    : { failover: failoverWord(before) };
}
