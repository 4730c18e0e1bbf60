/**
 * The reconciler of a host's images. It creates and fetches the images that the log assigns to the host, reports what
 * is on the disks, and keeps a complete copy as long as its image exists. It is pure, and depends only on the present
 * state and not on events.
 */
import type { ImageCommand } from '../../machine/image/commands.ts';
import { originOn } from '../../machine/image/from-vm.ts';
import { mayHold, sourcesOf } from '../../machine/image/places.ts';
import { findProject } from '../../machine/project/find.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import { clip } from '../../machine/state/transaction.ts';
import {
  copyOn,
  IMAGE_PROBLEM_MAX,
  type Image,
  type ImageContent,
  type ImageCopy,
  type ImageProgress,
  imageIndex,
  imageState,
} from '../../model/image/image.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { poolCapacity, poolNames } from '../../model/volume/pool.ts';
import type { ImageAction, ObservedImage } from '../../ports/images.ts';
import type { ActionFailure } from '../attempts.ts';
import { isLostOrUnapplied } from '../lost-future.ts';

/** Number of attempts without progress after which a host abandons a download, or reports the problem of a fetch. */
const ATTEMPTS_MAX = 3;
/** The size of the largest volume. */
const VOLUME_MIB_MAX = 64 * 1_048_576;

/** The last failure of an action on an image. */
export interface ImageTrouble {
  readonly failure: ActionFailure;
  /** Consecutive failed attempts without any progress. */
  readonly attempts: number;
  /** Whether it is time for another attempt. */
  readonly isDue: boolean;
}

/** Input of a reconciliation. */
export interface ImageView {
  readonly state: ClusterState;
  readonly hostId: number;
  /** This host's own images, by id. */
  readonly observed: ReadonlyMap<string, ObservedImage>;
  /** The actions in progress, by id. */
  readonly running: ReadonlyMap<string, ImageAction>;
  /** The progress to report, by id. */
  readonly progress: ReadonlyMap<string, ImageProgress>;
  /** Returns the last failure of this type of action on an image, if any. */
  readonly trouble: (id: string, action: ImageAction['type']) => ImageTrouble | undefined;
}

/** What to do about one image. */
export interface ImageStep {
  readonly action?: ImageAction | undefined;
  readonly report?: ImageCommand<'imageLacking' | 'imageMade' | 'imageFailed' | 'imageHeld'> | undefined;
}

/**
 * Returns the maximum size of an image. No volume could be made from one that is larger than every pool, or than its
 * project's quota.
 */
function limitMib(state: ClusterState, { name }: Image): number {
  const pools = [...state.hosts()].flatMap((host) => poolNames(host).map((pool) => poolCapacity(host, pool) ?? 0));
  const quota = findProject(state, projectOf(name))?.quotas.diskMib?.maximum ?? VOLUME_MIB_MAX;
  return Math.min(VOLUME_MIB_MAX, quota, Math.max(0, ...pools));
}

/**
 * Returns the step that deletes the host's copy of an image. An image is kept if this host has not yet applied its
 * creation, or if that was lost in a recovery of the cluster.
 */
function drop({ state, observed, running, trouble }: ImageView, id: string): ImageStep {
  if (!(observed.has(id) || running.has(id)) || isLostOrUnapplied(state, imageIndex(id))) return {};
  return trouble(id, 'drop')?.isDue === false ? {} : { action: { type: 'drop', id } };
}

/** Returns the report on an incomplete copy, unless the log already has the same progress and problem. */
function lackingReport(
  view: ImageView,
  { name, id }: Image,
  copy: ImageCopy,
  failed?: ImageTrouble,
): ImageStep['report'] {
  const { hostId, since } = copy;
  const progress = view.progress.get(id);
  const problem = failed && clip(failed.failure.message, IMAGE_PROBLEM_MAX);
  if (!copy.isWhole && same(copy.progress, progress) && copy.problem === problem) return undefined;
  return { type: 'imageLacking', name, id, hostId, since, ...(progress && { progress }), ...(problem && { problem }) };
}

/** Returns the step for the host that creates an image from its source. */
function make(view: ImageView, image: Image, copy: ImageCopy): ImageStep {
  const { name, id, format, origin = { snapshot: '', uid: '' } } = image;
  const source = image.source.type === 'vm' ? ({ type: 'snapshot', ...origin } as const) : image.source;
  const { hostId, pool, since } = copy;
  const content = view.observed.get(id)?.content;
  const failed = view.trouble(id, 'make');
  if (content !== undefined) return { report: { type: 'imageMade', name, id, hostId, since, content } };
  if (view.running.has(id)) return { report: lackingReport(view, image, copy) };
  const sourceState = source.type === 'snapshot' ? originOn(view.state, source.snapshot, hostId) : 'held';
  if (sourceState === 'pending') return {};
  if (sourceState !== 'held') {
    const failure = clip(sourceState.failure, IMAGE_PROBLEM_MAX);
    return { report: { type: 'imageFailed', name, id, hostId, since, failure, isFinal: true } };
  }
  if (
    failed !== undefined &&
    (!failed.failure.retriable || source.type === 'upload' || failed.attempts >= ATTEMPTS_MAX)
  ) {
    const failure = clip(failed.failure.message, IMAGE_PROBLEM_MAX);
    const isFinal = !failed.failure.retriable;
    return { report: { type: 'imageFailed', name, id, hostId, since, failure, isFinal } };
  }
  if (failed?.isDue === false) return { report: lackingReport(view, image, copy, failed) };
  return { action: { type: 'make', id, pool, source, format, limitMib: limitMib(view.state, image) } };
}

/** Returns the step that restores a lost image from a backup. After a failure, it tries the image's next backup. */
function restoreStep(view: ImageView, image: Image, copy: ImageCopy, content: ImageContent): ImageStep {
  const { id, backups = [] } = image;
  const failed = view.trouble(id, 'restore');
  const attempts = failed?.attempts ?? 0;
  const report = lackingReport(view, image, copy, attempts >= ATTEMPTS_MAX ? failed : undefined);
  const { target: name = '', id: backup = '' } = backups[attempts % backups.length] ?? {};
  const target = view.state.table('backuptarget').get(name);
  if (target === undefined || view.running.has(id) || failed?.isDue === false) return { report };
  return { report, action: { type: 'restore', id, pool: copy.pool, content, target, backup } };
}

/** Returns this host's step for an image that exists in the state. */
function stepFor(view: ImageView, image: Image): ImageStep {
  const { state, hostId, observed, running } = view;
  const { name, id, content } = image;
  const copy = copyOn(image, hostId);
  const found = observed.get(id);
  // An image has no `content` until a host has created it.
  if (content === undefined) return copy === undefined ? drop(view, id) : make(view, image, copy);
  if (found?.content !== undefined) {
    // The local file differs: another host took the download over, and the server gave it different content.
    if (found.content.digest !== content.digest) return drop(view, id);
    // If the cluster would not accept this host as a holder, delete the copy, but only while other hosts have the
    // image.
    if (!mayHold(state, image, hostId)) return sourcesOf(state, image).length > 0 ? drop(view, id) : {};
    return copy?.isWhole ? {} : { report: { type: 'imageHeld', name, id, hostId, pool: found.pool } };
  }
  // Clean up if this host is not assigned a copy, or is still creating an image that another host has finished.
  if (copy === undefined || running.get(id)?.type === 'make') return drop(view, id);
  if (image.backups !== undefined && imageState(image) === 'lost') return restoreStep(view, image, copy, content);
  const failed = view.trouble(id, 'fetch');
  const report = lackingReport(view, image, copy, (failed?.attempts ?? 0) >= ATTEMPTS_MAX ? failed : undefined);
  const sources = sourcesOf(state, image).filter((one) => one !== hostId);
  // Spread hosts over the sources by their id. After a failure, try the next source.
  const sourceId = sources[(hostId + (failed?.attempts ?? 0)) % sources.length];
  if (sourceId === undefined || running.has(id) || failed?.isDue === false) return { report };
  return { report, action: { type: 'fetch', id, pool: copy.pool, content, sourceId } };
}

/** Runs one reconciliation for one host. */
export function reconcileImages(view: ImageView): ImageStep[] {
  const { state, observed, running } = view;
  const images = new Map([...state.table('image').all()].map((image) => [image.id, image]));
  return [...new Set([...images.keys(), ...observed.keys(), ...running.keys()])].map((id) => {
    // What is being deleted must not be reported, even if the log wants it again.
    if (running.get(id)?.type === 'drop') return {};
    const image = images.get(id);
    return image === undefined ? drop(view, id) : stepFor(view, image);
  });
}

/**
 * Returns the image with this id if the host has it or is assigned a copy. Only such a host may read it from others.
 */
export function imageFor(state: ClusterState, hostId: number, id: string): Image | undefined {
  return [...state.table('image').all()].find((image) => image.id === id && copyOn(image, hostId) !== undefined);
}
