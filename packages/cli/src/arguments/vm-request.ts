/** The flags of `vm create` put together into the request they mean. */
import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ConnectionError } from '../client/connection-error.ts';
import { FAILOVER_MODES, HYPERVISORS, parseChoice } from './choices.ts';
import { parseSeconds } from './duration.ts';
import { absoluteFlake, type PathBase, parseFlake } from './flake-reference.ts';
import { parseModule } from './guest-module.ts';
import { careFlag, type HealthFlags, parseCare } from './health.ts';
import { parseLabels } from './labels.ts';
import { type InterfaceInput, parseForward, parseInterface, parseNetworkChoice } from './network.ts';
import { parseWholeNumber } from './number.ts';
import { type PlacementFlags, parsePlacement, parsePriority, placementFlag } from './placement.ts';
import { nameInProject } from './project-name.ts';
import { parseSshKeys } from './ssh-keys.ts';
import { UsageError } from './usage-error.ts';
import { withDefaults } from './vm-defaults.ts';
import { type AskedVolume, parseDisk, parseSize, parseVolume, type VolumeInput } from './volume.ts';

/** Flags of `vm create` that say what is asked for, as written. */
export interface VmCreateFlags extends PlacementFlags, HealthFlags {
  readonly flake?: string;
  readonly vcpu?: string;
  readonly memory?: string;
  readonly hypervisor?: string;
  readonly disk?: string;
  readonly volume?: readonly string[];
  readonly net?: readonly string[];
  readonly forward?: readonly string[];
  readonly network?: readonly string[];
  readonly module?: readonly string[];
  readonly nixpkgs?: string;
  readonly microvm?: string;
  readonly sshKey?: readonly string[];
  /** False with `--no-ssh`. */
  readonly ssh?: boolean;
  readonly label?: readonly string[];
  readonly secret?: readonly string[];
  readonly priority?: string;
  /** False with `--no-disposable`. */
  readonly disposable?: boolean;
  readonly failover?: string;
  readonly hostLossGrace?: string;
  readonly maxLoss?: string;
  readonly start: boolean;
}

type Source = VmCreateRequest['spec']['source'];
type InlineSource = Extract<Source, { kind: 'inline' }>;
type SpecInput = VmCreateRequest['spec'];

/** Flags that describe a guest inline, by the name of their value. */
export const INLINE_FLAGS = [
  'hypervisor',
  'disk',
  'volume',
  'net',
  'forward',
  'module',
  'nixpkgs',
  'microvm',
  'sshKey',
] as const;

/** Flags as they are written, for messages. */
export function written(flags: readonly string[]): string {
  return flags.map((flag) => `--${flag.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`).join(', ');
}

/** What is known of a volume that a new one is made from. */
export type KnownVolume = Required<Pick<VolumeInput, 'sizeMib' | 'fsType'>> & { readonly uid: string };
/** Finds a volume by what a user calls it. */
export type FindVolume = (ref: string) => Promise<KnownVolume>;
type KnownVolumes = ReadonlyMap<string, KnownVolume>;

/** A volume as the API takes it. A copy has the size and file system of the original. */
function volumeInput(asked: AskedVolume, found: KnownVolumes): VolumeInput {
  const { from, sizeMib } = asked;
  const known = from === undefined ? undefined : found.get(from);
  if (from !== undefined && known === undefined) {
    throw new UsageError(`--volume: from= works only for a single new VM`);
  }
  const size = sizeMib ?? known?.sizeMib;
  if (size === undefined) throw new UsageError(`--volume: ${asked.name} needs a size`);
  if (known === undefined) return { ...asked, sizeMib: size };
  return { ...asked, sizeMib: size, fsType: asked.fsType ?? known.fsType, from: known.uid };
}

/** The volumes to copy from, by their names in the flags. */
async function findVolumes(flags: VmCreateFlags, find: FindVolume | undefined): Promise<KnownVolumes> {
  const found = new Map<string, KnownVolume>();
  for (const { from } of flags.volume?.map((text) => parseVolume(text)) ?? []) {
    if (from !== undefined && find !== undefined) found.set(from, await find(from));
  }
  return found;
}

/** The guest that the flags describe. Throws `UsageError`. */
export function inlineSource(
  flags: Omit<VmCreateFlags, 'start'>,
  base: PathBase,
  found: KnownVolumes = new Map(),
): InlineSource {
  const interfaces = flags.net === undefined ? undefined : interfacesOf(flags.net, flags.forward);
  const forwards = flags.forward?.map(parseForward);
  const volumes = withDisk(
    flags.disk,
    flags.volume?.map((text) => volumeInput(parseVolume(text), found)),
  );
  const reference = (flag: string, ref: string) => {
    if (ref.includes('#')) throw new UsageError(`${flag}: "${ref}" has an attribute; name only the flake`);
    return absoluteFlake(flag, ref, base);
  };
  return {
    kind: 'inline',
    ...(flags.hypervisor === undefined
      ? {}
      : { hypervisor: parseChoice('--hypervisor', flags.hypervisor, HYPERVISORS) }),
    ...(volumes === undefined ? {} : { volumes }),
    // Ports are forwarded through user networking only, so to ask for one is to ask for the other.
    ...(interfaces === undefined
      ? forwards === undefined
        ? {}
        : { interfaces: [{ type: 'user' as const }] }
      : { interfaces }),
    ...(forwards === undefined ? {} : { forwards }),
    ...(flags.module === undefined ? {} : { modules: flags.module.map((module) => parseModule(module, base)) }),
    ...(flags.nixpkgs === undefined ? {} : { nixpkgs: reference('--nixpkgs', flags.nixpkgs) }),
    ...(flags.microvm === undefined ? {} : { microvm: reference('--microvm', flags.microvm) }),
    ...(flags.sshKey === undefined ? {} : { sshKeys: parseSshKeys(flags.sshKey, base) }),
  };
}

/** The volumes with the one of `--disk` in front. */
function withDisk(text: string | undefined, volumes: VolumeInput[] | undefined): VolumeInput[] | undefined {
  if (text === undefined) return volumes;
  const disk = parseDisk(text);
  const twin = volumes?.find(({ name, mountPoint }) => name === disk.name || mountPoint === disk.mountPoint);
  if (twin === undefined) return [disk, ...(volumes ?? [])];
  throw new UsageError(
    `--disk is the volume ${disk.name} at /, so it cannot go with --volume ${twin.name}: leave one out`,
  );
}

/** The values of `--net`: interfaces, or the one word that says that there are none. */
function interfacesOf(net: readonly string[], forwards: readonly string[] | undefined): InterfaceInput[] {
  if (!net.includes('none')) return net.map(parseInterface);
  if (net.length > 1) throw new UsageError('--net: none cannot go with other interfaces');
  if (forwards !== undefined) throw new UsageError('--forward needs a network interface, and --net none removes it');
  return [];
}

/** The flake that the flags name. Throws `UsageError`. */
export function flakeSource(
  name: string,
  flake: string,
  networks: readonly string[] | undefined,
  base: PathBase,
): Source {
  const { ref, attribute } = parseFlake('--flake', flake, base);
  // Users copy attribute paths from elsewhere; the output's name is implied here.
  return {
    ...{ kind: 'flake', ref, attribute: attribute?.replace(/^nixosConfigurations\./, '') ?? nameInProject(name) },
    ...(networks === undefined ? {} : { networks: networks.map(parseNetworkChoice) }),
  };
}

/** Which flag a refused field of the request came from. */
export function flagOf(path: readonly PropertyKey[]): string {
  const [first, second, third] = path.map(String);
  if (first === 'name') return 'name';
  if (first !== 'spec' || second === undefined) return path.join('.');
  if (second === 'source') {
    const flags: Readonly<Record<string, string>> = {
      ref: '--flake',
      attribute: '--flake',
      volumes: '--volume',
      interfaces: '--net',
      networks: '--network',
      forwards: '--forward',
      modules: '--module',
      sshKeys: '--ssh-key',
    };
    return flags[third ?? ''] ?? `--${third ?? 'flake'}`;
  }
  const flags: Readonly<Record<string, string>> = {
    memoryMib: '--memory, in MiB',
    hostLossGraceSeconds: '--host-loss-grace',
    maxLossSeconds: '--max-loss',
    labels: '--label',
    secrets: '--secret',
    readiness: '--ready',
    readyTimeoutSeconds: '--ready-timeout',
    stopTimeoutSeconds: '--stop-timeout',
  };
  if (second === 'health' || second === 'restart') return careFlag(second, third);
  if (second === 'placement') return placementFlag(third ?? 'require');
  return flags[second] ?? `--${second}`;
}

/** What the flags say beside the guest and its place. Throws `UsageError`. */
export function otherFields(flags: Omit<VmCreateFlags, 'start'>): Omit<SpecInput, 'source' | 'placement'> {
  return {
    ...(flags.vcpu === undefined ? {} : { vcpu: parseWholeNumber('--vcpu', flags.vcpu, 1, 1024) }),
    ...(flags.memory === undefined ? {} : { memoryMib: parseSize('--memory', flags.memory) }),
    ...(flags.label === undefined ? {} : { labels: parseLabels('--label', flags.label) }),
    ...(flags.secret === undefined ? {} : { secrets: [...new Set(flags.secret)].sort() }),
    ...(flags.priority === undefined ? {} : { priority: parsePriority(flags.priority) }),
    ...(flags.disposable === true ? { disposable: true } : {}),
    ...(flags.failover === undefined ? {} : { failover: parseChoice('--failover', flags.failover, FAILOVER_MODES) }),
    ...(flags.hostLossGrace === undefined
      ? {}
      : { hostLossGraceSeconds: parseSeconds('--host-loss-grace', flags.hostLossGrace) }),
    ...parseMaxLoss(flags),
    ...parseCare(flags),
  };
}

/** `--max-loss`, which implies `--failover restart`. */
function parseMaxLoss({
  maxLoss,
  failover,
}: Omit<VmCreateFlags, 'start'>): Pick<SpecInput, 'maxLossSeconds' | 'failover'> {
  if (maxLoss === undefined) return {};
  if (failover === 'stay') {
    throw new UsageError('--max-loss lets a VM fail over automatically, so it cannot go with --failover stay');
  }
  const maxLossSeconds = /^0+[a-z]*$/.test(maxLoss) ? 0 : parseSeconds('--max-loss', maxLoss);
  if (maxLossSeconds < 15) throw new UsageError(`--max-loss: "${maxLoss}" is too short for replicas: the least is 15s`);
  return { maxLossSeconds, failover: 'restart' };
}

/** A spec checked as the API will check it, with its defaults. Throws `UsageError` that names the flag or field. */
export async function checkedSpec(spec: unknown): Promise<VmView['spec']> {
  const [{ vmSpecSchema }, { describeIssues }] = await Promise.all([
    import('@n3x/core/model/vm'),
    import('@n3x/core/model/issues'),
  ]);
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
  const inline = INLINE_FLAGS.filter((flag) => flags[flag] !== undefined);
  if (flags.flake !== undefined && inline.length > 0) {
    throw new UsageError(`--flake defines the whole guest and cannot go with ${written(inline)}`);
  }
  if (flags.flake === undefined && flags.network !== undefined) {
    throw new UsageError('--network goes with --flake; without a flake use --net network=NAME');
  }
  const placement = parsePlacement(flags);
  const asked: SpecInput = {
    source:
      flags.flake === undefined
        ? inlineSource(flags, base, await findVolumes(flags, findVolume))
        : flakeSource(name, flags.flake, flags.network, base),
    ...(placement === undefined ? {} : { placement }),
    ...otherFields(flags),
  };
  const needsKeys = flags.flake === undefined && flags.sshKey === undefined && flags.ssh !== false;
  return {
    name,
    spec: withDefaults(asked, flags, needsKeys ? await findKeys() : []),
    power: flags.start ? 'running' : 'stopped',
  };
}

/**
 * Sends a request for a VM. If it is invalid, throws `UsageError` that names the flag. n3xctl loads the schema only
 * after a failure, because that takes as long as the rest of its start.
 */
export async function namingFlags<T>(request: VmCreateRequest, send: () => Promise<T>): Promise<T> {
  try {
    return await send();
  } catch (error) {
    // A wrong flag is the first thing to mend, also where no n3xd answers.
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
