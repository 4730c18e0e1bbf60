/**
 * Applies the commands that add and delete images. Also adds an image from the catalogue when a spec first names it.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { Host } from '../../model/host/host.ts';
import { type Image, type ImageCopy, type ImageRequest, imageNameFor, imageState } from '../../model/image/image.ts';
import { neededImages, newUses } from '../../model/image/image-uses.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { poolNames } from '../../model/volume/pool.ts';
import { aboutVm } from '../about.ts';
import { findProject } from '../project/find.ts';
import { dataQuotaRefusal } from '../project/quota.ts';
import { inOrder } from '../state/in-order.ts';
import { recordHash } from '../state/record-hash.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, notMember, unchanged, type Verdict } from '../verdict.ts';
import { unusedText } from '../volume/unused-text.ts';
import type { ImageCommand } from './commands.ts';
import { findDisk, snapshotDisk, type VmSource } from './from-vm.ts';
import { poolFor } from './places.ts';
import { countRefusal, isAddedByUse, sourceText, usersOf } from './uses.ts';

/** Maximum number of VMs and sets that a message names. */
const USERS_NAMED = 3;

function hashOf(request: ImageRequest): number {
  return recordHash('', inOrder(request));
}

function addImage(
  tx: Transaction,
  name: string,
  request: ImageRequest,
  copies: ImageCopy[] = [],
  fields: Partial<Image> = {},
): void {
  const made = { id: `i${tx.index}-${tx.newImages++}`, createdAtMs: tx.atMs, modifiedIndex: tx.index };
  tx.put<Image>({ kind: 'image', name, ...request, requestHash: hashOf(request), copies, ...fields, ...made });
  tx.event({ kind: 'image', name }, 'Created', `from ${sourceText(request)}`);
}

/**
 * Whether a request only repeats the one that created `image`. Two uploads are the same only if their digests match. A
 * request for a VM's current disk does not repeat a finished image, because the disk may have changed since.
 */
function isRepeated(image: Image, request: ImageRequest): boolean {
  const { source } = request;
  if (source.type === 'vm' && source.snapshot === undefined && image.content !== undefined) return false;
  const isComparable = source.type !== 'upload' || (source.sha256 !== undefined && image.content !== undefined);
  return isComparable && image.requestHash === hashOf(request);
}

/** The first copy of an image, in the pool that the user has named, or else in `preferred` if possible. */
function firstCopy(
  tx: Transaction,
  { name, pool: named }: ImageCommand<'imageCreate'>,
  host: Host,
  preferred?: string,
): ImageCopy | Verdict {
  const pool = poolFor(tx.state, host, {}, named ?? preferred);
  // A pool that the user has named must be the one that is chosen.
  if (host.reachable && pool !== undefined && pool === (named ?? pool))
    return { hostId: host.id, pool, since: tx.index };
  const which = named === undefined ? 'pool' : `pool ${named}`;
  const unused = (named === undefined ? poolNames(host) : [named]).flatMap((one) =>
    tx.state.indexes.unused.in(host.id, one),
  );
  const why = host.reachable
    ? `has no ${which} that works, has free space and is not mirrored${unusedText(unused)}`
    : 'is unreachable';
  const wayOut = preferred === undefined ? 'choose another' : 'free some space there, or choose another pool';
  return no(ERROR_CODES.refused, `host ${host.name} ${why}: ${wayOut} for image ${name}`, { name });
}

function addFromVm(tx: Transaction, command: ImageCommand<'imageCreate'>, source: VmSource): Verdict {
  const disk = findDisk(tx, command, source);
  if ('ok' in disk) return disk;
  const copy = firstCopy(tx, command, disk.host, disk.volume.pool);
  if ('ok' in copy) return copy;
  const requested = snapshotDisk(tx, disk, source);
  if (!requested.ok) return requested;
  addImage(tx, command.name, command.request, [copy], disk.fields);
  tx.event(aboutVm(source.vm), 'ImageRequested', `its volume ${disk.volume.name} becomes the image ${command.name}`);
  return done();
}

/** Applies `imageCreate`. An image that has failed or is lost is replaced by a new image with another id. */
export function applyImageCreate(tx: Transaction, command: ImageCommand<'imageCreate'>): Verdict {
  const { name, request, on } = command;
  const { state } = tx;
  const project = projectOf(name);
  const known = state.table('image').get(name);
  if (findProject(state, project) === undefined) return notFound('project', project);
  if (known !== undefined && (imageState(known) === 'pending' || imageState(known) === 'ready')) {
    if (isRepeated(known, request)) return unchanged();
    const message = `image ${name} exists, and images never change: choose another name, or run \`n3xctl image delete ${name}\` first`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  // The size is not known yet, so the quota must have 1 MiB free. A replaced image frees its space.
  const adds = { diskMib: 1 - (known?.content?.usedMib ?? 0) };
  const refusal =
    (known === undefined ? countRefusal(state, project) : undefined) ??
    dataQuotaRefusal(state, name, `image ${name} cannot be added`, { adds });
  if (refusal !== undefined) return refusal;
  if (request.source.type === 'vm') return addFromVm(tx, command, request.source);
  const copies: ImageCopy[] = [];
  if (on !== undefined || request.source.type === 'upload') {
    const host = state.host(on);
    if (host === undefined) return notMember(on);
    const copy = firstCopy(tx, command, host);
    if ('ok' in copy) return copy;
    copies.push(copy);
  }
  addImage(tx, name, request, copies);
  return done();
}

/**
 * Applies `imageDelete`. Refused while a VM or set needs the image. Hosts delete the files of images that the log does
 * not have.
 */
export function applyImageDelete(tx: Transaction, { name, id }: ImageCommand<'imageDelete'>): Verdict {
  const image = tx.state.table('image').get(name);
  if (id !== undefined && image?.id !== id) return unchanged();
  if (image === undefined) return notFound('image', name);
  const users = usersOf(tx.state, name);
  if (users.length > 0) {
    const wayOut =
      image.content?.type === 'iso' ? 'take the CD-ROM out' : 'start a new VM once, so that it gets its disk';
    const message = `image ${name} is needed by ${firstFew(users, USERS_NAMED)}: ${wayOut}, or delete the VM or set first`;
    return no(ERROR_CODES.refused, message, { name });
  }
  tx.delete(image);
  tx.event({ kind: 'image', name }, 'Deleted', 'deleted');
  return done();
}

/** Adds the images of the catalogue that VMs and sets have begun to need in this entry, by whatever command. */
export function addCatalogueImages(tx: Transaction): void {
  for (const { object, before } of tx.changesSoFar()) {
    if (object?.kind !== 'vm' && object?.kind !== 'vmset') continue;
    const needed = neededImages(object);
    if (needed.length === 0) continue;
    const had = before?.kind === 'vm' || before?.kind === 'vmset' ? neededImages(before) : [];
    for (const { ref: entry } of newUses(had, needed)) {
      if (!isAddedByUse(tx.state, object.name, entry)) continue;
      addImage(tx, imageNameFor(object.name, entry), { source: { type: 'catalogue', entry } });
    }
  }
}
