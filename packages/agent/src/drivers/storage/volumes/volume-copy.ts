/** Copies a moving volume from another host to this one. Only the ranges that differ are sent. */

import { join } from 'node:path';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { ChangeLog } from '../changes/change-log.ts';
import { unpack } from '../changes/marks.ts';
import { CopyLink, type LinkOptions } from '../copy/copy-link.ts';
import { TRUST_MS } from '../copy/copy-receipt.ts';
import { CHUNK_BYTES, type CopyImage } from '../copy/copy-store.ts';
import { type Received, type Receiving, receiveRanges } from '../copy/range-receiver.ts';
import { receiveFolder } from '../folders/folder-stream.ts';
import { TREE } from '../folders/folder-tree.ts';
import { DirectoryPool } from '../pools/directory-pool.ts';
import type { VolumeStore } from './volume-store.ts';

/** Everything that a copy needs. */
export interface CopyOptions extends LinkOptions {
  readonly store: Pick<VolumeStore, 'openCopy' | 'pool' | 'requireRoomForFiles'>;
  readonly volume: HostVolume;
  /** Raft index at which the move began. */
  readonly move: number;
  /** A snapshot of the volume on this host. */
  readonly base?: Receiving['base'];
  /** Called when more of the copy has become durable. */
  readonly onDurable: () => void;
}

/**
 * Resolves once the whole copy is durable and checked. It resolves at once, and to undefined, if the copy is complete
 * already, or has become the volume. Rejects with a `DriverFailure` or with an error of the file system. The next
 * attempt for this move continues after the durable part.
 */
export async function copyVolume(options: CopyOptions): Promise<Received | undefined> {
  const { store, volume, move, onDurable } = options;
  const image = await store.openCopy(volume, move);
  if (image === undefined || image.isWhole) return undefined;
  const received = await CopyLink.use(`volume ${volume.uid}`, options, (link) =>
    (volume.fsType === 'folder' ? receiveFiles : receive)(options, link, image),
  );
  await image.finish();
  onDurable();
  return received;
}

function receiveFiles(
  { store, volume, move, base, onDurable }: CopyOptions,
  link: CopyLink,
  image: CopyImage,
): Promise<Received> {
  let imageBytes = 0;
  return receiveFolder({
    link,
    wanted: { uid: volume.uid, move },
    pool: store.pool(volume.pool),
    tree: join(image.directory, TREE),
    base: base?.folder?.tree,
    checkRoom: (bytes) => store.requireRoomForFiles(volume.pool, link.what, bytes),
    async begin(stamp) {
      if (stamp === undefined) throw link.broken('it has no stamp');
      imageBytes = stamp.sizeMib * 1_048_576;
      if (!image.canContinueFrom({ ...stamp, imageBytes })) await image.clear();
      await image.claim({ ...stamp, imageBytes });
      onDurable();
    },
    async onProgress(bytes) {
      await image.recordProgress(Math.floor(Math.min(bytes, imageBytes) / CHUNK_BYTES));
      onDurable();
    },
  });
}

function receive({ volume, move, base, onDurable }: CopyOptions, link: CopyLink, image: CopyImage): Promise<Received> {
  return receiveRanges({
    link,
    image,
    base,
    pool: volume.pool,
    wanted: { uid: volume.uid, move },
    trustMs: TRUST_MS.move,
    async begin({ stamp, imageBytes, marks = {} }) {
      if (stamp === undefined) throw link.broken('it has no stamp');
      if (!image.canContinueFrom({ ...stamp, imageBytes })) await image.clear();
      await image.claim({ ...stamp, imageBytes });
      if (image.driver instanceof DirectoryPool) await new ChangeLog(image.directory).receive(unpack(marks));
      onDurable();
    },
    async onDurable(bytes) {
      await image.recordProgress(Math.floor(bytes / CHUNK_BYTES));
      onDurable();
    },
  });
}
