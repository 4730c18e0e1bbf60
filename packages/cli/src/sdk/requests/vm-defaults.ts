/**
 * Defaults of `vm create` for a VM without a flake: memory for a NixOS guest, a network interface, and a login for the caller.
 * The API has other defaults, and its clients rely on them.
 */
import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';

/**
 * A small NixOS guest boots in 512 MiB, but its root file system is in memory too and needs room. Do not use 2048: some QEMU
 * guests hang with exactly this size.
 */
export const DEFAULT_MEMORY_MIB = 1024;

/** Hypervisors with user networking, which needs no setup on the host. */
const WITH_USER_NETWORK: readonly string[] = ['qemu', 'kvmtool'];

/** Flags that replace a default. */
interface OverrideFlags {
  readonly memory?: string;
  readonly readyTimeout?: string;
  readonly stopTimeout?: string;
  readonly net?: readonly string[];
  readonly forward?: readonly string[];
  readonly sshKey?: readonly string[];
  /** False with `--no-ssh`. */
  readonly ssh?: boolean;
}

type Spec = VmCreateRequest['spec'];
type Inline = Extract<Spec['source'], { kind: 'inline' }>;

/** Adds the defaults to a spec. `keys` are the caller's ssh public keys. */
export function withDefaults(spec: Spec, flags: OverrideFlags, keys: readonly string[]): Spec {
  const { source } = spec;
  if (source.kind !== 'inline') return spec;
  const addsUserNic = source.interfaces === undefined && WITH_USER_NETWORK.includes(source.hypervisor ?? 'qemu');
  return {
    memoryMib: DEFAULT_MEMORY_MIB,
    ...spec,
    source: {
      ...source,
      ...(addsUserNic ? { interfaces: [{ type: 'user' as const }] } : {}),
      ...(hasLoginFlag(flags) || keys.length === 0 ? {} : { sshKeys: [...keys] }),
    },
  };
}

function hasLoginFlag({ sshKey, ssh }: OverrideFlags): boolean {
  return sshKey !== undefined || ssh === false;
}

/**
 * Replaces the defaults in a spec by the settings of the existing VM. So a repeated `vm create` changes nothing, even if the caller
 * has other keys now or n3xctl has other defaults. Undefined if one of the two has a flake.
 */
export function withExistingSettings(spec: Spec, flags: OverrideFlags, before: VmView['spec']): Spec | undefined {
  const { source } = spec;
  const oldSource = before.source;
  if (source.kind !== 'inline' || oldSource.kind !== 'inline') return undefined;
  const { sshKeys, interfaces, ...rest } = source;
  const login = hasLoginFlag(flags) ? sshKeys : oldSource.sshKeys;
  const network = flags.net === undefined && flags.forward === undefined ? oldSource.interfaces : interfaces;
  const mergedSource: Inline = {
    ...rest,
    ...(network === undefined ? {} : { interfaces: network }),
    ...(login === undefined ? {} : { sshKeys: login }),
  };
  const timeouts = source.boot && {
    ...(flags.readyTimeout === undefined && { readyTimeoutSeconds: before.readyTimeoutSeconds }),
    ...(flags.stopTimeout === undefined && { stopTimeoutSeconds: before.stopTimeoutSeconds }),
  };
  return {
    ...spec,
    ...timeouts,
    source: mergedSource,
    ...(flags.memory === undefined ? { memoryMib: before.memoryMib } : {}),
  };
}
