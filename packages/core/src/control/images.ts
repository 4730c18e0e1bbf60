/**
 * The leader's controller of images. It chooses the host that makes an image, and then the hosts that fetch it: those that
 * need it, and spare ones. It never takes a whole copy from a member, so no decision of it can lose an image.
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

/** Time in ms that a host may be unreachable before another one takes over its work, and its whole copy. */
const WORK_AWAY_MS = 15_000;
const HOLDER_AWAY_MS = 600_000;
/** Shortest time in ms between two passes. */
const PASS_MS = 100;
/** Fetches of one image at a time: this many for each holder, and at least the second number. So it spreads like a tree. */
const FETCHES_PER_HOLDER = 4;
const FETCHES_MIN = 16;

/** How long a host has been unreachable, in ms. */
type Away = (hostId: number) => number;

function assign({ name, id }: Image, on: number, pool: string, purpose: string): Decision {
  return { type: 'command', key: `imageAssign/${id}/${purpose}`, command: { type: 'imageAssign', name, id, on, pool } };
}

function unassign({ name, id }: Image, { hostId: on, since }: ImageCopy): Decision {
  return { type: 'command', key: `imageUnassign/${id}/${on}`, command: { type: 'imageUnassign', name, id, on, since } };
}

/** The hosts on which a VM needs an image, or would after a move or failover, with the pool of its volume. */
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

function isGivenUp(state: ClusterState, { origin }: Image, { hostId, pool, isWhole }: ImageCopy, away: Away): boolean {
  const host = state.host(hostId);
  if (host === undefined || host.membership === 'lost') return true;
  // No other host has the snapshot, so the image waits for a reboot.
  if (origin !== undefined) return away(hostId) >= HOLDER_AWAY_MS || !takesImages(host, pool);
  return !isWhole && (away(hostId) >= WORK_AWAY_MS || !takesImages(host, pool));
}

/** Chooses one more host. Servers come first, because the host that makes an image decides its content. */
function oneMore(state: ClusterState, image: Image, needs: ReturnType<typeof needsOf>): Decision[] {
  const zones = image.copies.flatMap(({ hostId }) => state.host(hostId) ?? []).map(hostZone);
  const rank = (host: Host): number =>
    [
      host.settings.role !== 'agent',
      needs.has(host.id),
      host.facts?.qemu !== undefined,
      !zones.includes(hostZone(host)),
    ].reduce((sum, is) => 2 * sum + Number(is), 0);
  const fresh = hostsFor(state, image);
  // The host that was left to try may be gone. Then another attempt of an earlier one ends the wait.
  const [best] = (fresh.length > 0 || image.tried === undefined ? fresh : hostsFor(state, { ...image, tried: [] }))
    .map((one) => ({ ...one, free: freeMib(state, one.host, one.pool) ?? 0 }))
    .sort((a, b) => rank(b.host) - rank(a.host) || b.free - a.free);
  if (best === undefined) return [];
  const { host, pool } = best;
  return [assign(image, host.id, poolFor(state, host, image, needs.get(host.id)) ?? pool, 'more')];
}

function planImage(state: ClusterState, image: Image, away: Away): Decision[] {
  const { content, failure, copies, spares } = image;
  const gone = copies.filter((copy) => isGivenUp(state, image, copy, away));
  if (gone.length > 0 || failure !== undefined) return gone.map((copy) => unassign(image, copy));
  if (content === undefined) return copies.length > 0 ? [] : oneMore(state, image, needsOf(state, image));
  const sources = sourcesOf(state, image).length;
  // One host restores a lost template, and the others then fetch it from there.
  if (copies.length === 0 && image.backups !== undefined) return oneMore(state, image, needsOf(state, image));
  if (sources === 0) return [];
  const needs = needsOf(state, image);
  const needed = [...needs].flatMap(([hostId, wanted]) => {
    const host = copyOn(image, hostId) === undefined ? state.host(hostId) : undefined;
    const pool = host?.reachable ? poolFor(state, host, image, wanted) : undefined;
    return pool === undefined ? [] : assign(image, hostId, pool, String(hostId));
  });
  const fetching = copies.filter(({ isWhole, problem }) => !isWhole && problem === undefined).length;
  const room = Math.max(FETCHES_MIN, FETCHES_PER_HOLDER * sources) - fetching;
  if (needed.length > 0) return needed.slice(0, Math.max(0, room));
  const holders = spares === false ? 1 : IMAGE_HOLDERS;
  const sound = copies.filter(({ hostId, problem }) => problem === undefined && away(hostId) < HOLDER_AWAY_MS);
  // If all fetches fail, the cause is at their source, and more hosts would not help.
  const failing = copies.filter(({ problem }) => problem !== undefined);
  if (sound.length < holders) return failing.length < holders ? oneMore(state, image, needs) : [];
  if (sound.filter(({ isWhole }) => isWhole).length < holders) return [];
  return copies.filter(({ hostId, isWhole }) => !isWhole && !needs.has(hostId)).map((copy) => unassign(image, copy));
}

/** The controller. It remembers only when it has last looked. */
export class ImageControl {
  #passMs = Number.NEGATIVE_INFINITY;

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, { peers }: Pick<LeaderView, 'peers'>): Decision[] {
    if (state.table('image').size === 0 || nowMs - this.#passMs < PASS_MS) return [];
    this.#passMs = nowMs;
    const away: Away = (hostId) => nowMs - (peers.get(hostId)?.unreachableSinceMs ?? nowMs);
    return [...state.table('image').all()].flatMap((image) => planImage(state, image, away));
  }
}
