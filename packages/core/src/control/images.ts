/**
 * The leader's controller of images. It chooses the host that creates an image, and then the hosts that fetch copies:
 * those that need the image, and spare ones. A holder is a host with a complete copy (`isWhole`). The controller never
 * removes a complete copy from a member, so none of its decisions can lose an image.
 */
import { hostsFor, poolFor, sourcesOf, takesImages } from '../machine/image/places.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { freeMib } from '../machine/volume/room.ts';
import { type Host, hostZone } from '../model/host/host.ts';
import { copyOn, IMAGE_HOLDERS, type Image, type ImageCopy, imageNameFor } from '../model/image/image.ts';
import { neededImages } from '../model/image/image-uses.ts';
import { moveTargetId } from '../model/move/move.ts';
import { DEFAULT_POOL } from '../model/volume/volume.ts';
import type { Decision, LeaderView } from './decision.ts';

/** Time in ms that a host may be unreachable before another host takes over its unfinished work. */
const WORK_AWAY_MS = 15_000;
/** Time in ms that a holder may be unreachable before its copy no longer counts, and another host gets a spare one. */
const HOLDER_AWAY_MS = 600_000;
/** Shortest time in ms between two passes. */
const PASS_MS = 100;
/**
 * Limit on concurrent fetches of one image: this many per holder, but at least `FETCHES_MIN`. The image thus spreads
 * like a tree.
 */
const FETCHES_PER_HOLDER = 4;
const FETCHES_MIN = 16;

/** How long a host has been unreachable, in ms. */
type UnreachableMs = (hostId: number) => number;

/** Builds the decision that gives an image to the host `on`. `purpose` only distinguishes the decision's key. */
function assign({ name, id }: Image, on: number, pool: string, purpose: string): Decision {
  return { type: 'command', key: `imageAssign/${id}/${purpose}`, command: { type: 'imageAssign', name, id, on, pool } };
}

function unassign({ name, id }: Image, { hostId: on, since }: ImageCopy): Decision {
  return { type: 'command', key: `imageUnassign/${id}/${on}`, command: { type: 'imageUnassign', name, id, on, since } };
}

/**
 * Returns the hosts on which a VM needs the image now, or would after a move or failover. Each maps to the pool of the
 * volume that needs it.
 */
function hostsNeeding(state: ClusterState, image: Image): Map<number, string | undefined> {
  const needs = new Map<number, string | undefined>();
  for (const vm of [...state.indexes.images.neededBy(image.name)].sort().flatMap((name) => state.vm(name) ?? [])) {
    const uses = neededImages(vm).filter(({ ref }) => imageNameFor(vm.name, ref) === image.name);
    const [pool] = uses.flatMap(({ volume }) => (volume ? (volume.pool ?? DEFAULT_POOL) : []));
    // A disposable VM gets new volumes from the image on each host, and a use without a volume is a drive. In both
    // cases, the hosts that the VM may fail over to need the image too.
    const isNeededAfterFailover = vm.spec.disposable === true || uses.some(({ volume }) => volume === undefined);
    const failoverHostIds = [
      ...(vm.standbyHosts ?? []).map(({ hostId }) => hostId),
      ...(vm.replication?.hostIds ?? []),
    ];
    for (const hostId of [vm.assignment?.hostId, moveTargetId(vm), ...(isNeededAfterFailover ? failoverHostIds : [])]) {
      if (hostId !== undefined) needs.set(hostId, needs.get(hostId) ?? pool);
    }
  }
  return needs;
}

/**
 * Whether to abandon a copy. That is so if its host is no longer in the cluster. An unfinished copy is also abandoned
 * if its host has been unreachable for too long, or no longer accepts images in that pool.
 */
function isGivenUp(
  state: ClusterState,
  { origin }: Image,
  { hostId, pool, isWhole }: ImageCopy,
  away: UnreachableMs,
): boolean {
  const host = state.host(hostId);
  if (host === undefined || host.membership === 'lost') return true;
  // `origin` marks a pending image from a VM. It needs a snapshot that no other host has, so wait long enough for a
  // reboot.
  if (origin !== undefined) return away(hostId) >= HOLDER_AWAY_MS || !takesImages(host, pool);
  return !isWhole && (away(hostId) >= WORK_AWAY_MS || !takesImages(host, pool));
}

/**
 * Assigns the image to one more host. Servers are preferred, because the host that creates an image decides its
 * content.
 */
function assignOneMore(state: ClusterState, image: Image, needs: ReturnType<typeof hostsNeeding>): Decision[] {
  const zones = image.copies.flatMap(({ hostId }) => state.host(hostId) ?? []).map(hostZone);
  // The criteria form a binary number, so each outweighs all later ones. Free space breaks ties.
  const rank = (host: Host): number =>
    [
      host.settings.role !== 'agent',
      needs.has(host.id),
      host.facts?.qemu !== undefined,
      !zones.includes(hostZone(host)),
    ].reduce((sum, is) => 2 * sum + Number(is), 0);
  const untried = hostsFor(state, image);
  // The last untried host may be gone. Then retry a host that has already failed, so that the image does not wait for
  // ever.
  const [best] = (untried.length > 0 || image.tried === undefined ? untried : hostsFor(state, { ...image, tried: [] }))
    .map((one) => ({ ...one, free: freeMib(state, one.host, one.pool) ?? 0 }))
    .sort((a, b) => rank(b.host) - rank(a.host) || b.free - a.free);
  if (best === undefined) return [];
  const { host, pool } = best;
  return [assign(image, host.id, poolFor(state, host, image, needs.get(host.id)) ?? pool, 'more')];
}

/**
 * Plans the next decisions for one image. In this order, it drops abandoned copies, has the image created, sends it to
 * the hosts that need it, adds spare copies, and cancels fetches that are no longer needed.
 */
function planImage(state: ClusterState, image: Image, away: UnreachableMs): Decision[] {
  const { content, failure, copies, spares } = image;
  const abandoned = copies.filter((copy) => isGivenUp(state, image, copy, away));
  if (abandoned.length > 0 || failure !== undefined) return abandoned.map((copy) => unassign(image, copy));
  if (content === undefined) return copies.length > 0 ? [] : assignOneMore(state, image, hostsNeeding(state, image));
  const sourceCount = sourcesOf(state, image).length;
  // If no host has the image but a backup does, one host restores it, and the others then fetch it from there.
  if (copies.length === 0 && image.backups !== undefined)
    return assignOneMore(state, image, hostsNeeding(state, image));
  if (sourceCount === 0) return [];
  const needs = hostsNeeding(state, image);
  const needed = [...needs].flatMap(([hostId, wanted]) => {
    const host = copyOn(image, hostId) === undefined ? state.host(hostId) : undefined;
    const pool = host?.reachable ? poolFor(state, host, image, wanted) : undefined;
    return pool === undefined ? [] : assign(image, hostId, pool, String(hostId));
  });
  const fetching = copies.filter(({ isWhole, problem }) => !isWhole && problem === undefined).length;
  const freeFetches = Math.max(FETCHES_MIN, FETCHES_PER_HOLDER * sourceCount) - fetching;
  if (needed.length > 0) return needed.slice(0, Math.max(0, freeFetches));
  const wantedHolders = spares === false ? 1 : IMAGE_HOLDERS;
  const healthyCopies = copies.filter(({ hostId, problem }) => problem === undefined && away(hostId) < HOLDER_AWAY_MS);
  // If all fetches fail, the cause is at their source, and more hosts would not help.
  const failing = copies.filter(({ problem }) => problem !== undefined);
  if (healthyCopies.length < wantedHolders)
    return failing.length < wantedHolders ? assignOneMore(state, image, needs) : [];
  if (healthyCopies.filter(({ isWhole }) => isWhole).length < wantedHolders) return [];
  return copies.filter(({ hostId, isWhole }) => !isWhole && !needs.has(hostId)).map((copy) => unassign(image, copy));
}

/** The controller. It remembers only when it last ran. */
export class ImageControl {
  #lastPassMs = Number.NEGATIVE_INFINITY;

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, { peers }: Pick<LeaderView, 'peers'>): Decision[] {
    if (state.table('image').size === 0 || nowMs - this.#lastPassMs < PASS_MS) return [];
    this.#lastPassMs = nowMs;
    const away: UnreachableMs = (hostId) => nowMs - (peers.get(hostId)?.unreachableSinceMs ?? nowMs);
    return [...state.table('image').all()].flatMap((image) => planImage(state, image, away));
  }
}
