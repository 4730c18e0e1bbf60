/** What a cluster test covers: all that the cluster is set up for, or the part that the flags name. */
import type { ClusterStatus, HostView, PoolView } from '@n3x/core/api/schemas';
import type { TargetView } from '@n3x/core/api/vm-backup-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Network } from '@n3x/core/model/network/network';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseChoice, TEST_PARTS } from '../../sdk/requests/choices.ts';
import { failed, type Outcome, skipped } from './results.ts';

/** A part of the test that `--only` can name. */
export type Part = (typeof TEST_PARTS)[number];

/** Flags that choose what is tested. */
export interface ScopeFlags {
  readonly host?: readonly string[];
  readonly pool?: readonly string[];
  readonly network?: readonly string[];
  readonly target?: readonly string[];
  readonly only?: string;
  readonly nixos?: true;
  readonly failover?: string;
  readonly withoutKvm?: true;
}

/** What is tested. */
export interface Scope {
  readonly cluster: ClusterStatus;
  readonly hosts: readonly HostView[];
  readonly pools: readonly string[];
  /** Only the networks that have a link (bridge, VLAN or VXLAN). */
  readonly networks: readonly Network[];
  readonly targets: readonly TargetView[];
  readonly parts: readonly Part[];
  readonly flags: ScopeFlags;
}

/** Returns the objects that `names` selects, or all if it is undefined. Throws for an unknown name. */
function selectByName<T extends { readonly name: string }>(
  flag: string,
  all: readonly T[],
  names?: readonly string[],
): T[] {
  const known = [...new Set(all.map(({ name }) => name))];
  const unknown = names?.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const choices = known.length === 0 ? 'there is none' : `choose from ${known.slice(0, 16).join(', ')}`;
    throw new N3xError(ERROR_CODES.notFound, `${flag}: ${unknown} is not available for the test: ${choices}`);
  }
  return all.filter(({ name }) => names?.includes(name) ?? true);
}

/** Returns the parts to run. `nixos` and `failover` run only on request. Throws `UsageError`. */
function partsOf({ only, nixos, failover }: ScopeFlags): Part[] {
  const named = only?.split(',').map((word) => parseChoice('--only', word, TEST_PARTS));
  if (named?.includes('failover') && failover === undefined)
    throw new UsageError('--only failover: name the host with --failover');
  const selected = named ?? TEST_PARTS.filter((part) => part !== 'nixos' && part !== 'failover');
  return nixos ? [...selected, 'nixos'] : selected;
}

/** Reads the cluster, and changes nothing. Rejects if a flag names something that it lacks. */
export async function readScope(context: Context, flags: ScopeFlags): Promise<Scope> {
  const parts = partsOf(flags);
  const cluster = await context.call('getCluster');
  const [networks, targets] = await Promise.all([context.call('listNetworks'), context.call('listBackupTargets')]);
  const hosts = selectByName('--host', cluster.hosts, flags.host);
  const pools = hosts.flatMap((host) => host.pools);
  const connected = networks.items.filter(({ spec }) => spec.link !== undefined);
  return {
    cluster,
    hosts,
    pools: selectByName('--pool', pools, flags.pool).map(({ name }) => name),
    networks: selectByName('--network', connected, flags.network),
    targets: selectByName('--target', targets.items, flags.target),
    parts,
    flags,
  };
}

/** Why a host gets no VM of the test, as the outcome to report. Undefined if nothing is in the way. */
export function hostObstacle({ reachable, membership, cordonedSinceMs, drain }: HostView): Outcome | undefined {
  if (!reachable) return failed('it is unreachable: start it, or choose the other hosts with --host');
  // Any other `membership` means that the host is joining or leaving, or was lost in a recovery.
  if (membership !== 'voter' && membership !== 'learner') return skipped(`it is ${membership}`);
  if (drain !== undefined) return skipped('it is drained');
  return cordonedSinceMs === undefined ? undefined : skipped('it is cordoned');
}

/**
 * Why a host cannot run the test guest, which is an image-based VM. Undefined if it can. `facts.doubt` is set while a
 * probe of the host, such as its test of KVM, gives no answer.
 */
export function guestObstacle(host: HostView): Outcome | undefined {
  const obstacle = hostObstacle(host);
  if (obstacle !== undefined || host.facts?.qemu !== undefined) return obstacle;
  if (host.facts?.doubt !== undefined) return failed(host.facts.doubt.message);
  return skipped('it runs no image-based VMs: set services.n3x.qemu.enable on x86_64, or test it with --nixos');
}

/** The hosts that can run the test guest. */
export function guestHosts({ hosts }: Scope): HostView[] {
  return hosts.filter((host) => guestObstacle(host) === undefined);
}

/** The pools of a host that are tested. */
export function poolsOf({ pools }: Scope, host: HostView): PoolView[] {
  return host.pools.filter(({ name }) => pools.includes(name));
}

/** Whether a pool is on DRBD or Ceph. */
export function isMirrored({ settings }: HostView, pool: string): boolean {
  return settings.pools?.find(({ name }) => name === pool)?.mirror !== undefined;
}

/** Why a guest cannot boot from a pool. Undefined if it can. */
export function poolObstacle(host: HostView, { name, failure, can }: PoolView): Outcome | undefined {
  if (failure !== undefined) return failed(`the pool has failed: ${failure.message}`);
  // A mirrored pool cannot store images, and reports no snapshots, until all hosts run an n3xd that also copies them.
  return isMirrored(host, name) && can?.snapshots === 'none'
    ? skipped(can.note ?? 'it cannot store images')
    : undefined;
}

/** The pools of a host from which a guest can boot, the tested ones first. */
export function bootPools(scope: Scope, host: HostView): string[] {
  const all = [...new Set([...poolsOf(scope, host), ...host.pools])];
  return all.filter((pool) => poolObstacle(host, pool) === undefined).map(({ name }) => name);
}

/** The pools of {@link bootPools} without mirrors. */
export function unmirroredPools(scope: Scope, host: HostView): string[] {
  return bootPools(scope, host).filter((pool) => !isMirrored(host, pool));
}

/** The other hosts that can run the test guest with this pool. The first is the one after `host`, so that moves form a ring. */
export function hostsAfter(scope: Scope, host: HostView, pool: string): HostView[] {
  const all = guestHosts(scope);
  const at = all.indexOf(host);
  return [...all.slice(at + 1), ...all.slice(0, at)].filter((other) => bootPools(scope, other).includes(pool));
}
