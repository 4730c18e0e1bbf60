/** The hosts and pools that can take an image. */
import type { Host } from '../../model/host/host.ts';
import { copyOn, type Image, imageState } from '../../model/image/image.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { poolAbilities, poolFailure, poolNames } from '../../model/volume/pool.ts';
import type { ClusterState } from '../state/state.ts';
import { freeMib } from '../volume/room.ts';

/** Whether a pool of a host exists, works, and is not mirrored. */
export function takesImages(host: Host, pool: string): boolean {
  return poolNames(host).includes(pool) && poolEngine(host, pool) === undefined && !poolFailure(host, pool);
}

/**
 * Chooses the pool of a host for a copy of an image, or returns undefined if none has enough space. `wanted` is
 * preferred. Next come pools that can clone instantly, because in other pools each new volume needs a full copy anyway.
 */
export function poolFor(
  state: ClusterState,
  host: Host,
  { content }: Pick<Image, 'content'>,
  wanted?: string,
): string | undefined {
  const free = (pool: string): number => freeMib(state, host, pool) ?? 0;
  const rank = (pool: string): number =>
    pool === wanted ? 2 : Number(poolAbilities(host, pool)?.snapshots === 'instant');
  return poolNames(host)
    .filter((pool) => takesImages(host, pool) && free(pool) >= (content?.usedMib ?? 1))
    .sort((a, b) => rank(b) - rank(a) || free(b) - free(a))[0];
}

/**
 * Returns the hosts that could make or fetch an image now, each with its pool. Hosts that have a copy, or have already
 * failed, are left out.
 */
export function hostsFor(state: ClusterState, image: Image): { readonly host: Host; readonly pool: string }[] {
  const excludedIds = new Set([...(image.tried ?? []), ...image.copies.map(({ hostId }) => hostId)]);
  return [...state.hosts()].flatMap((host) => {
    const isActiveMember = host.reachable && (host.membership === 'voter' || host.membership === 'learner');
    const pool = isActiveMember && !excludedIds.has(host.id) ? poolFor(state, host, image) : undefined;
    return pool === undefined ? [] : { host, pool };
  });
}

/**
 * Whether a host that reports a copy of an image is accepted as a holder. Holders may read the image from other hosts,
 * so an agent is accepted only if it was chosen, or if the image is otherwise lost.
 */
export function mayHold(state: ClusterState, image: Image, hostId: number): boolean {
  const role = state.host(hostId)?.settings.role;
  return (
    role !== undefined && (role !== 'agent' || copyOn(image, hostId) !== undefined || imageState(image) === 'lost')
  );
}

/** The reachable hosts that have the whole image. */
export function sourcesOf(state: ClusterState, { copies }: Image): number[] {
  return copies.flatMap(({ hostId, isWhole }) => (isWhole && state.host(hostId)?.reachable ? hostId : []));
}
