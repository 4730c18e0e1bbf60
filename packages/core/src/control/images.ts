/**
 * The leader's controller of images. It chooses the host that creates an image, and then the hosts that fetch copies:
 * those that need the image, and spare ones. It never removes a complete copy from a member, so none of its decisions
 * can lose an image.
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

/**
 * Time in ms that a host may be unreachable before another host takes over its unfinished work. The next constant is
 * the same for a host with a complete copy.
 */
const WORK_AWAY_MS = 15_000;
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
function needsOf(state: ClusterState, image: Image): Map<number, string | undefined> {
  const needs = new Map<number, string | undefined>();
  for (const vm of [...state.indexes.images.neededBy(image.name)].sort().flatMap((name) => state.vm(name) ?? [])) {
    const uses = neededImages(vm).filter(({ ref }) => imageNameFor(vm.name, ref) === image.name);
    const [pool] = uses.flatMap(({ volume }) => (volume ? (volume.pool ?? DEFAULT_POOL) : []));
    const lasts = vm.spec.disposable === true || uses.some(({ volume }) => volume === undefined);
    const later = [...(vm.standbyHosts ?? []).map(({ hostId }) => hostId), ...(vm.replication?.hostIds ?? [])];
    for (const hostId of [vm.assignment?.hostId, moveTargetId(vm), ...(lasts ? later : [])]) {
      if (hostId !== undefined) needs.set(hostId, needs.get(hostId) ?? pool);
    }
  }
  return needs;
}

/**
 * Whether to abandon a copy, because its host is lost, has been unreachable for too long, or no longer accepts images
 * in that pool.
 */
function isGivenUp(
  state: ClusterState,
  { origin }: Image,
  { hostId, pool, isWhole }: ImageCopy,
  away: UnreachableMs,
): boolean {
  const host = state.host(hostId);
  if (host === undefined || host.membership === 'lost') return true;
  // An image from a VM needs a snapshot that no other host has, so wait long enough for a reboot.
  if (origin !== undefined) return away(hostId) >= HOLDER_AWAY_MS || !takesImages(host, pool);
  return !isWhole && (away(hostId) >= WORK_AWAY_MS || !takesImages(host, pool));
}

/**
 * Assigns the image to one more host. Servers are preferred, because the host that creates an image decides its
 * content.
 */
function assignOneMore(state: ClusterState, image: Image, needs: ReturnType<typeof needsOf>): Decision[] {
  const zones = image.copies.flatMap(({ hostId }) => state.host(hostId) ?? []).map(hostZone);
  const rank = (host: Host): number =>
    [
      host.settings.role !== 'agent',
      needs.has(host.id),
      host.facts?.qemu !== undefined,
      !zones.includes(hostZone(host)),
    ].reduce((sum, is) => 2 * sum + Number(is), 0);
  const fresh = hostsFor(state, image);
  // The last untried host may be gone. Then retry a host that has already failed, so that the image does not wait for
  // ever.
  const [best] = (fresh.length > 0 || image.tried === undefined ? fresh : hostsFor(state, { ...image, tried: [] }))
    .map((one) => ({ ...one, free: freeMib(state, one.host, one.pool) ?? 0 }))
    .sort((a, b) => rank(b.host) - rank(a.host) || b.free - a.free);
  if (best === undefined) return [];
  const { host, pool } = best;
  return [assign(image, host.id, poolFor(state, host, image, needs.get(host.id)) ?? pool, 'more')];
}

function planImage(state: ClusterState, image: Image, away: UnreachableMs): Decision[] {
  const { content, failure, copies, spares } = image;
  const gone = copies.filter((copy) => isGivenUp(state, image, copy, away));
  if (gone.length > 0 || failure !== undefined) return gone.map((copy) => unassign(image, copy));
  if (content === undefined) return copies.length > 0 ? [] : assignOneMore(state, image, needsOf(state, image));
  const sources = sourcesOf(state, image).length;
  // One host restores a lost template, and the others then fetch it from there.
  if (copies.length === 0 && image.backups !== undefined) return assignOneMore(state, image, needsOf(state, image));
  if (sources === 0) return [];
  const needs = needsOf(state, image);
  const needed = [...needs].flatMap(([hostId, wanted]) => {
    const host = copyOn(image, hostId) === undefined ? state.host(hostId) : undefined;
    const pool = host?.reachable ? poolFor(state, host, image, wanted) : undefined;
    return pool === undefined ? [] : assign(image, hostId, pool, String(hostId));
  });
  const fetching = copies.filter(({ isWhole, problem }) => !isWhole && problem === undefined).length;
  const freeFetches = Math.max(FETCHES_MIN, FETCHES_PER_HOLDER * sources) - fetching;
  if (needed.length > 0) return needed.slice(0, Math.max(0, freeFetches));
  const holders = spares === false ? 1 : IMAGE_HOLDERS;
  const sound = copies.filter(({ hostId, problem }) => problem === undefined && away(hostId) < HOLDER_AWAY_MS);
  // If all fetches fail, the cause is at their source, and more hosts would not help.
  const failing = copies.filter(({ problem }) => problem !== undefined);
  if (sound.length < holders) return failing.length < holders ? assignOneMore(state, image, needs) : [];
  if (sound.filter(({ isWhole }) => isWhole).length < holders) return [];
  return copies.filter(({ hostId, isWhole }) => !isWhole && !needs.has(hostId)).map((copy) => unassign(image, copy));
}

/** The controller. It remembers only when it last ran. */
export class ImageControl {
  #passMs = Number.NEGATIVE_INFINITY;

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, { peers }: Pick<LeaderView, 'peers'>): Decision[] {
    if (state.table('image').size === 0 || nowMs - this.#passMs < PASS_MS) return [];
    this.#passMs = nowMs;
    const away: UnreachableMs = (hostId) => nowMs - (peers.get(hostId)?.unreachableSinceMs ?? nowMs);
    return [...state.table('image').all()].flatMap((image) => planImage(state, image, away));
  }
}
