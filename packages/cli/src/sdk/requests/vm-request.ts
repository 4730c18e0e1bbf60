/** Turns the flags of `vm create` into an API request. */

import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import { ConnectionError } from '../errors/connection-error.ts';
import { UsageError } from '../errors/usage-error.ts';
import { withBoot } from './boot.ts';
import type { Fields } from './flag-kinds.ts';
import type { PathBase } from './flake-reference.ts';
import { parseFlake } from './local-input.ts';
import { parseNetworkChoice } from './network.ts';
import { nameInProject } from './project-name.ts';
import { withDefaults } from './vm-defaults.ts';
import { textsOf, VM_FLAGS } from './vm-flags.ts';
import { type ParsedVolume, parseDisk, parseVolume, type VolumeInput } from './volume.ts';

/**
 * The unparsed flags of a VM. This type lists only those that code reads directly, outside the table in `vm-flags.ts`.
 */
export interface VmFlags {
  readonly flake?: string;
  readonly memory?: string;
  readonly disk?: string;
  readonly image?: string;
  readonly iso?: readonly string[];
  readonly userData?: string;
  readonly volume?: readonly string[];
  readonly net?: readonly string[];
  readonly forward?: readonly string[];
  readonly network?: readonly string[];
  readonly sshKey?: readonly string[];
  /** False with `--no-ssh`. */
  readonly ssh?: boolean;
  readonly label?: readonly string[];
  readonly require?: readonly string[];
  readonly zone?: string;
}

/** The flags of `vm create` that determine the request. */
export interface VmCreateFlags extends VmFlags {
  readonly start: boolean;
}

type Source = VmCreateRequest['spec']['source'];
type SpecInput = VmCreateRequest['spec'];

/** Returns the names of the given flags that describe the guest. */
export function guestFlags(flags: VmFlags): string[] {
  return VM_FLAGS.filter(({ inline, name }) => inline && textsOf(flags, name).length > 0).map(({ long }) => long);
}

/** An existing volume that a new VM takes over with `from=`. It is not copied. */
export type KnownVolume = Pick<VmVolume, 'uid' | 'sizeMib' | 'fsType'>;
/** Finds a volume by what a user calls it. */
export type FindVolume = (ref: string) => Promise<KnownVolume>;
type KnownVolumes = ReadonlyMap<string, KnownVolume>;

/** A volume as the API takes it. With `from=`, size and file system default to those of the existing volume. */
function volumeInput(parsed: ParsedVolume, originals: KnownVolumes): VolumeInput {
  const { from, sizeMib } = parsed;
  const original = from === undefined ? undefined : originals.get(from);
  if (from !== undefined && original === undefined) {
    throw new UsageError(`--volume: from= works only for a single new VM`);
  }
  const size = sizeMib ?? original?.sizeMib;
  if (size === undefined) throw new UsageError(`--volume: ${parsed.name} needs a size`);
  if (original === undefined) return { ...parsed, sizeMib: size };
  // `holdsFiles` would load the schemas, which slows the start of `vm create`.
  if (original.fsType === 'share' || original.fsType === 'folder')
    throw new UsageError(
      `--volume: ${original.uid} holds a share, and is not a disk: attach it to a VM with \`n3xctl volume attach\``,
    );
  return { ...parsed, sizeMib: size, fsType: parsed.fsType ?? original.fsType, from: original.uid };
}

/** The existing volumes that `from=` names, by their names in the flags. */
async function findVolumes(flags: VmCreateFlags, find: FindVolume | undefined): Promise<KnownVolumes> {
  const found = new Map<string, KnownVolume>();
  for (const { from } of flags.volume?.map((text) => parseVolume(text)) ?? []) {
    if (from !== undefined && find !== undefined) found.set(from, await find(from));
  }
  return found;
}

/**
 * Parses the flags into the fields of a spec, except those of a flake source. Throws `UsageError` that names the flag.
 */
export function fieldsOf(flags: VmFlags, base: PathBase, found: KnownVolumes = new Map()): Fields {
  const fields: Fields = { spec: {}, source: {}, boot: {}, placement: {}, health: {}, restart: {} };
  const { spec, source } = fields;
  // `--zone ZONE` is short for `--require zone=ZONE`.
  const expandedFlags = {
    ...flags,
    require: [...(flags.require ?? []), ...textsOf(flags, 'zone').map((zone) => `zone=${zone}`)],
  };
  for (const { name, write } of VM_FLAGS) {
    const texts = textsOf(expandedFlags, name);
    if (texts.length > 0) write?.(fields, texts, base);
  }
  const volumes = withDisk(
    flags.disk,
    flags.volume?.map((text) => volumeInput(parseVolume(text), found)),
  );
  if (volumes !== undefined) source.volumes = volumes;
  if (source.forwards !== undefined) {
    // Forwarded ports need a NIC, so `--forward` without `--net` implies user networking.
    source.interfaces ??= [{ type: 'user' }];
    if (source.interfaces.length === 0)
      throw new UsageError('--forward needs a network interface, and --net none removes it');
  }
  if (spec.maxLossSeconds !== undefined) {
    if ((spec.failover ?? 'restart') !== 'restart') {
      throw new UsageError(
        `--max-loss lets a VM fail over automatically, so it cannot go with --failover ${spec.failover}`,
      );
    }
    spec.failover = 'restart';
  }
  return fields;
}

/** Whether flags have set a field of this part. */
export function hasFields(part: object): boolean {
  return Object.keys(part).length > 0;
}

/** The volumes with the one of `--disk` in front. */
function withDisk(text: string | undefined, volumes: VolumeInput[] | undefined): VolumeInput[] | undefined {
  if (text === undefined) return volumes;
  const disk = parseDisk(text);
  const clash = volumes?.find(({ name, mountPoint }) => name === disk.name || mountPoint === disk.mountPoint);
  if (clash === undefined) return [disk, ...(volumes ?? [])];
  throw new UsageError(
    `--disk is the volume ${disk.name} at /, so it cannot go with --volume ${clash.name}: leave one out`,
  );
}

/** The flake that the flags name. Throws `UsageError`. */
export function flakeSource(
  defaultAttribute: string,
  flake: string,
  networks: readonly string[] | undefined,
  base: PathBase,
): Extract<Source, { kind: 'flake' }> {
  const { ref, attribute } = parseFlake('--flake', flake, base);
  // Users paste full attribute paths, so drop the prefix `nixosConfigurations.`, which is implied.
  return {
    kind: 'flake',
    ref,
    attribute: attribute?.replace(/^nixosConfigurations\./, '') ?? defaultAttribute,
    ...(networks === undefined ? {} : { networks: networks.map(parseNetworkChoice) }),
  };
}

/** Which flag a refused field of the request came from. */
export function flagOf(path: readonly PropertyKey[]): string {
  const [first, second, third, fourth] = path.map(String);
  if (first === 'name') return 'name';
  if (first !== 'spec' || second === undefined) return path.join('.');
  if (path.at(-1) === 'image') return '--image';
  const isPrefixOfPath = (row: readonly string[]) =>
    [second, `${second},${third}`, `${second},${third},${fourth}`].includes(row.join());
  const flag = VM_FLAGS.find((row) => isPrefixOfPath(row.path))?.long;
  if (flag !== undefined) return flag === '--memory' ? '--memory, in MiB' : flag;
  if (second === 'source') return third === undefined || third === 'attribute' ? '--flake' : `--${third}`;
  return `--${second === 'placement' ? (third ?? 'require') : second}`;
}

/** A spec checked as the API will check it, with its defaults. Throws `UsageError` that names the flag or field. */
export async function checkedSpec(written: unknown): Promise<VmView['spec']> {
  const [{ vmSpecSchema }, { describeIssues }, { normalizedSpec }] = await Promise.all([
    import('@n3x/core/model/vm/vm'),
    import('@n3x/core/model/issues'),
    import('@n3x/core/api/normalize'),
  ]);
  const spec = normalizedSpec(written);
  const checked = vmSpecSchema.safeParse(spec);
  if (checked.success) return checked.data;
  const [issue] = describeIssues(checked.error, vmSpecSchema, spec);
  throw new UsageError(`${flagOf(['spec', ...(issue?.steps ?? [])])}: ${issue?.message ?? 'invalid'}`);
}

/** Makes the request for a VM. `findKeys` gives the caller's ssh keys. Throws `UsageError` that names the flag. */
export async function vmRequest(
  name: string,
  flags: VmCreateFlags,
  base: PathBase,
  findVolume?: FindVolume,
  findKeys: () => Promise<readonly string[]> = async () => [],
): Promise<VmCreateRequest> {
  const guestFlagNames = guestFlags(flags);
  if (flags.flake !== undefined && guestFlagNames.length > 0) {
    throw new UsageError(`--flake defines the whole guest and cannot go with ${guestFlagNames.join(', ')}`);
  }
  if (flags.flake === undefined && flags.network !== undefined) {
    throw new UsageError('--network goes with --flake; without a flake use --net network=NAME');
  }
  const { spec, source, placement, health, restart } = withBoot(
    fieldsOf(flags, base, await findVolumes(flags, findVolume)),
    flags,
  );
  const requested: SpecInput = {
    source:
      flags.flake === undefined
        ? { kind: 'inline', ...source }
        : flakeSource(nameInProject(name), flags.flake, flags.network, base),
    ...(hasFields(placement) && { placement }),
    ...spec,
    ...(hasFields(health) && { health }),
    ...(hasFields(restart) && { restart }),
  };
  const needsKeys =
    flags.flake === undefined && flags.sshKey === undefined && flags.ssh !== false && source.boot?.cloudInit !== false;
  return {
    name,
    spec: withDefaults(requested, flags, needsKeys ? await findKeys() : []),
    power: flags.start ? 'running' : 'stopped',
  };
}

/**
 * Calls `send`. If that fails and the request is invalid, throws a `UsageError` that names the flag. The schema is
 * loaded only after a failure, because loading it takes as long as the rest of n3xctl's start.
 */
export async function sendWithFlagErrors<T>(request: VmCreateRequest, send: () => Promise<T>): Promise<T> {
  try {
    return await send();
  } catch (error) {
    // Also validate when no n3xd answers, because a wrong flag is the first thing to fix.
    const isInvalid = error instanceof N3xError && error.code === ERROR_CODES.invalid;
    if (!isInvalid && !(error instanceof ConnectionError)) throw error;
    const [{ vmCreateRequestSchema }, { describeIssues }] = await Promise.all([
      import('@n3x/core/api/schemas'),
      import('@n3x/core/model/issues'),
    ]);
    const checked = vmCreateRequestSchema.safeParse(request);
    if (checked.success) throw error;
    const [issue] = describeIssues(checked.error, vmCreateRequestSchema, request);
    throw new UsageError(`${flagOf(issue?.steps ?? [])}: ${issue?.message ?? 'invalid'}`);
  }
}
