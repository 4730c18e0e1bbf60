/** The actions that read a VM's snapshot: a backup into a repository, and an export to a client. */

import { randomBytes } from 'node:crypto';
import { pipeline } from 'node:stream/promises';
import { N3xError } from '@n3x/core/base/errors';
import type { Snapshot } from '@n3x/core/model/snapshot/snapshot';
import type { BackupActionOf, BackupResult } from '@n3x/core/ports/backups';
import { surveyImage } from '../drivers/storage/copy/image-survey.ts';
import type { ReadableFolder } from '../drivers/storage/pools/readable-folder.ts';
import type { ImageReader, ImageView } from '../drivers/storage/pools/snapshot-images.ts';
import { writeArchive } from './archive.ts';
import { saveState } from './cluster-state.ts';
import type { FolderUpload } from './folder-parts.ts';
import { uploadFolder } from './folder-parts.ts';
import type { Image } from './pieces.ts';
import { keepReserve } from './reserve.ts';
import { saveTemplates } from './templates.ts';
import { upload } from './upload.ts';
import type { Work } from './work.ts';

const MIB = 1_048_576;

/** What stands for a folder among the images: no data, which is valid for as long as the folder is. */
function emptyView(folder: ReadableFolder): ImageView {
  const reader: ImageReader = { read: async () => undefined, [Symbol.asyncDispose]: async () => undefined };
  const none = async () => [];
  return {
    bytes: 0,
    usedBytes: 0,
    open: async () => reader,
    confirm: () => folder.confirm(),
    data: none,
    keepOnly: async () => undefined,
  };
}

/** Stores the folders of a snapshot, one after the other. Returns the bytes that were new to the repository. */
async function saveFolders(
  work: Work,
  { snapshot, job }: BackupActionOf<'save'>,
  upload: Omit<FolderUpload, 'isFull'>,
) {
  let addedBytes = 0;
  for (const [position, { uid, name, fsType }] of (snapshot?.parts ?? []).entries()) {
    if (fsType !== 'folder') continue;
    const folder = (await work.images.partOrView({ snapshot: snapshot?.id ?? '', uid }))?.folder;
    if (folder === undefined) throw new N3xError('N3X_DRIVER', `the snapshot of volume ${name} is gone from its pool`);
    const isFull = work.loop().state.table('backup').get(job)?.full === true;
    addedBytes += await uploadFolder({ ...upload, isFull }, position, folder);
  }
  return addedBytes;
}

/**
 * Returns the image of each volume (part) of a snapshot, with its changes since the snapshot of `parent` as far as they are
 * known. That snapshot may have been deleted, or be on another host.
 */
async function imagesOf(
  { images, signal }: Work,
  snapshot: Snapshot | undefined,
  parent?: BackupActionOf<'save'>['parent'],
): Promise<Image[]> {
  const { base, baseId: moment } = parent ?? {};
  const found: Image[] = [];
  for (const [position, { uid, name, sizeMib }] of (snapshot?.parts ?? []).entries()) {
    const pooled = await images.partOrView({ snapshot: snapshot?.id ?? '', uid });
    if (pooled === undefined) throw new N3xError('N3X_DRIVER', `the snapshot of volume ${name} is gone from its pool`);
    if (pooled.folder !== undefined) {
      found.push({ pooled: { ...pooled, view: emptyView(pooled.folder) }, bytes: 0, data: [] });
      continue;
    }
    const basePart = base?.parts[position];
    const isComparable = base !== undefined && basePart?.uid === uid && basePart.sizeMib === sizeMib;
    const image = isComparable ? await images.partOrView({ snapshot: base.id, uid }) : undefined;
    const { bytes, data, base: since } = await surveyImage(pooled, { moment, position, image }, true, signal);
    // Use the changes only if both images have the same size. The sizes in the log do not prove that: a grown volume
    // has its new size there before its image has it.
    const changes = since?.bytes === bytes ? since.changes : undefined;
    found.push({ pooled, bytes: Math.min(sizeMib * MIB, bytes), data, changes });
  }
  return found;
}

/** Stores the VM in the repository, and then the cluster's state and its templates if the action asks for them. */
export async function save(work: Work, action: BackupActionOf<'save'>): Promise<BackupResult> {
  const { target, manifest, snapshot, facts, parent } = action;
  const stage = await work.stage(target.name);
  const restic = work.restic(target);
  const folders = manifest.volumes.filter(({ fsType }) => fsType === 'folder');
  const folderBytes = folders.reduce((sum, { sizeMib, dataMib = sizeMib }) => sum + dataMib * MIB, 0);
  const key = randomBytes(8).toString('hex');
  const ended = new AbortController();
  // Each run of restic takes long to open the repository, so the folders do not wait for those that plan the images.
  const folderUpload = { restic: restic.until(ended.signal), manifest, facts, key, count: work.count };
  const foldersSaved = saveFolders(work, action, folderUpload);
  void Promise.allSettled([foldersSaved]);
  const uploaded = await upload({
    restic,
    manifest,
    facts,
    stage,
    snapshot: snapshot?.id,
    parent: parent?.baseId === undefined ? undefined : { id: parent.id, base: parent.baseId },
    images: (sinceBase) => imagesOf(work, snapshot, sinceBase ? parent : undefined),
    prepare: () => keepReserve(restic),
    finalTags: () => foldersSaved.then(() => (folders.length === 0 ? [] : [`n3x-parts=${key}/${folders.length}`])),
    count: work.count,
    expect: (bytes) => work.expect(bytes + folderBytes),
  }).finally(async () => {
    ended.abort();
    await Promise.allSettled([foldersSaved]);
  });
  const made = { ...uploaded, addedBytes: uploaded.addedBytes + (await foldersSaved) };
  const state = action.withState && { state: await saveState(work, target, stage) };
  return { made, ...state, ...(await saveTemplates(work, target, action.templates)) };
}

/** Sends the VM to the client. */
export async function sendFile(work: Work, { manifest, snapshot }: BackupActionOf<'export'>): Promise<void> {
  const client = await work.client();
  await pipeline(writeArchive(manifest, await imagesOf(work, snapshot), work.count), client, { signal: work.signal });
}
