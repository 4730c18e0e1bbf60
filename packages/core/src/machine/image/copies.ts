/**
 * Tracks the copies of an image on the hosts. The leader chooses the hosts, and they report what they have. The first
 * host that makes the image decides its content. Until then the image is "pending". A copy's `since` is the log index
 * at which its host was chosen, and `isWhole` says that it is complete.
 */
import {
  copyOn,
  DOWNLOADERS_MAX,
  IMAGE_PROBLEM_MAX,
  type Image,
  type ImageCopy,
  shownSource,
} from '../../model/image/image.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import { same } from '../state/difference.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import { spaceShortage } from '../volume/room.ts';
import type { ImageCommand } from './commands.ts';
import { hostsFor, mayHold } from './places.ts';

type Named = Pick<Image, 'name' | 'id'>;

function findImage({ state }: Transaction, { name, id }: Named): Image | undefined {
  const image = state.table('image').get(name);
  return image?.id === id ? image : undefined;
}

/** The image and the copy that a command is about, unless the leader has chosen again since. */
function findCopy(tx: Transaction, command: Named & { readonly since: number }, hostId: number) {
  const image = findImage(tx, command);
  const copy = image && copyOn(image, hostId);
  return image !== undefined && copy?.since === command.since ? { image, copy } : undefined;
}

function withCopy(image: Image, hostId: number, copy?: ImageCopy): Image {
  const others = image.copies.filter((one) => one.hostId !== hostId);
  return { ...image, copies: [...others, ...(copy ? [copy] : [])].sort((a, b) => a.hostId - b.hostId) };
}

function nameOf({ state }: Transaction, hostId: number): string {
  return state.host(hostId)?.name ?? `host ${hostId}`;
}

function about({ name }: Image) {
  return { kind: 'image', name } as const;
}

/**
 * Returns the image without what only a pending image needs. Its download credentials are removed, and its source
 * snapshot is released so that it can expire.
 */
function withoutPendingState({ tried: _, origin: _origin, source, ...image }: Image): Image {
  return { ...image, source: shownSource(source), copies: [] };
}

function fail(tx: Transaction, image: Image, why: string): Verdict {
  tx.put({ ...withoutPendingState(image), failure: clip(why, IMAGE_PROBLEM_MAX) });
  tx.event(about(image), 'Failed', why, 'error');
  return done();
}

/**
 * Lets another host retry a failed download, because that host may have internet access, free space or the needed
 * programs. Fails the image if no other host can try.
 */
function retryElsewhere(tx: Transaction, image: Image, hostId: number, why: string): Verdict {
  const next = { ...image, tried: [...(image.tried ?? []), hostId], copies: [] };
  // An upload, or an image from a VM's snapshot (`origin`), can be made only on its first host.
  const mayRetry = image.source.type !== 'upload' && image.origin === undefined && next.tried.length < DOWNLOADERS_MAX;
  if (!mayRetry || hostsFor(tx.state, next).length === 0) return fail(tx, image, why);
  tx.put(next);
  tx.event(about(image), 'DownloadFailed', `${why}. Another host tries`, 'warning');
  return done();
}

/** Applies `imageAssign`: chooses a host for a copy. A pending image has only one such host. */
export function applyAssign(tx: Transaction, command: ImageCommand<'imageAssign'>): Verdict {
  const { on: hostId, pool } = command;
  const image = findImage(tx, command);
  const host = tx.state.host(hostId);
  if (image === undefined || host === undefined || image.failure !== undefined) return unchanged();
  if (copyOn(image, hostId) !== undefined) return unchanged();
  if (image.content === undefined && image.copies.length > 0) return unchanged();
  if (spaceShortage(tx.state, host, [{ pool, sizeMib: image.content?.usedMib ?? 0 }]) !== undefined) return unchanged();
  tx.put(withCopy(image, hostId, { hostId, pool, since: tx.index }));
  return done();
}

/** Applies `imageUnassign`: withdraws that choice. A pending image fails if no other host can make it. */
export function applyUnassign(tx: Transaction, command: ImageCommand<'imageUnassign'>): Verdict {
  const { on } = command;
  const { image, copy } = findCopy(tx, command, on) ?? {};
  const isMember = (tx.state.host(on)?.membership ?? 'lost') !== 'lost';
  if (image === undefined || (copy?.isWhole && isMember)) return unchanged();
  if (image.content === undefined && image.source.type === 'upload') {
    return fail(tx, image, `${nameOf(tx, on)} or its pool was lost during the upload`);
  }
  if (image.origin !== undefined) return fail(tx, image, `${nameOf(tx, on)} or its pool was lost during the copy`);
  tx.put(withCopy(image, on));
  return done();
}

/** Applies `imageLacking`: records the progress or the problem of a copy that is incomplete or has vanished. */
export function applyLacking(tx: Transaction, command: ImageCommand<'imageLacking'>): Verdict {
  const { hostId, progress, problem } = command;
  const found = findCopy(tx, command, hostId);
  if (found === undefined) return unchanged();
  const { image, copy } = found;
  const next = {
    hostId,
    pool: copy.pool,
    since: copy.since,
    ...(progress && { progress }),
    ...(problem && { problem }),
  };
  if (same(copy, next)) return unchanged();
  tx.put(withCopy(image, hostId, next));
  if (copy.isWhole) tx.event(about(image), 'CopyMissing', `${nameOf(tx, hostId)} no longer finds it`, 'warning');
  return done();
}

/** Applies `imageMade`. The quota and the free space are checked here, because the size is known only now. */
export function applyMade(tx: Transaction, command: ImageCommand<'imageMade'>): Verdict {
  const { hostId, content } = command;
  const found = findCopy(tx, command, hostId);
  const host = tx.state.host(hostId);
  if (found === undefined || host === undefined || found.image.content !== undefined) return unchanged();
  const { image } = found;
  const { pool } = found.copy;
  const quotaRefusal = dataQuotaRefusal(tx.state, image.name, 'it is too large', {
    adds: { diskMib: content.usedMib },
  });
  if (quotaRefusal?.ok === false) return fail(tx, image, quotaRefusal.error.message);
  const spaceProblem = spaceShortage(tx.state, host, [{ pool, sizeMib: content.usedMib }]);
  if (spaceProblem !== undefined) return retryElsewhere(tx, image, hostId, `${host.name} ${spaceProblem}`);
  const moment = image.origin && tx.state.table('snapshot').get(image.origin.snapshot)?.moment;
  const copies: ImageCopy[] = [{ hostId, pool, since: tx.index, isWhole: true }];
  tx.put<Image>({ ...withoutPendingState(image), content, copies, ...(moment && { moment }) });
  const detail = image.origin === undefined ? `its source has the SHA-256 ${content.sha256}` : moment?.note;
  tx.event(about(image), 'Ready', `is on ${host.name}${detail === undefined ? '' : `; ${detail}`}`);
  return done();
}

/** Applies `imageFailed`. Another host may try, unless the failure is final. */
export function applyFailed(tx: Transaction, command: ImageCommand<'imageFailed'>): Verdict {
  const { hostId, failure, isFinal } = command;
  const image = findCopy(tx, command, hostId)?.image;
  if (image === undefined || image.content !== undefined) return unchanged();
  return isFinal ? fail(tx, image, failure) : retryElsewhere(tx, image, hostId, `on ${nameOf(tx, hostId)}, ${failure}`);
}

/**
 * Applies `imageHeld`. The leader need not have chosen the host: a host that has joined again may hold the last copy.
 */
export function applyHeld(tx: Transaction, command: ImageCommand<'imageHeld'>): Verdict {
  const { hostId, pool } = command;
  const image = findImage(tx, command);
  if (image?.content === undefined || !mayHold(tx.state, image, hostId)) return unchanged();
  if (copyOn(image, hostId)?.isWhole) return unchanged();
  // The new `since` makes late progress reports invalid.
  tx.put(withCopy(image, hostId, { hostId, pool, since: tx.index, isWhole: true }));
  tx.event(about(image), 'Copied', `is on ${nameOf(tx, hostId)}`);
  return done();
}
