/**
 * Copies a moving volume from another host to this one. The copy goes by ranges, which transfers only those that
 * differ. An older n3xd can only send the whole image in chunks.
 */
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { DriverFailure } from '../../../base/failure.ts';
import { receiveChunks } from '../copy/chunk-receiver.ts';
import { CHUNK_BYTES } from '../copy/copy-frames.ts';
import { CopyLink, type LinkOptions } from '../copy/copy-link.ts';
import { TRUST_MS } from '../copy/copy-receipt.ts';
import type { CopyImage } from '../copy/copy-store.ts';
import { type Received, type Receiving, receiveRanges } from '../copy/range-receiver.ts';
import type { VolumeStore } from './volume-store.ts';

/** Everything that a copy needs. */
export interface CopyOptions extends LinkOptions {
  readonly store: Pick<VolumeStore, 'openCopy'>;
  readonly volume: HostVolume;
  /** Raft index at which the move began. */
  readonly move: number;
  /** A snapshot of the volume on this host. */
  readonly base?: Receiving['base'];
  /** Called when more of the copy has become durable. */
  readonly onDurable: () => void;
}

/**
 * Resolves once the whole copy is durable and checked. It resolves at once if the copy is complete already, or has
 * become the volume. The result has the statistics of a copy by ranges, and is otherwise undefined. Rejects with a
 * `DriverFailure` or with an error of the file system. The next attempt for this move continues after the durable part.
 */
export async function copyVolume(options: CopyOptions): Promise<Received | undefined> {
  const { store, volume, move, source, onDurable } = options;
  // Chunks from an earlier attempt may be damaged, or come from another state of the source. Then start again, once.
  for (let attempt = 1; attempt <= 2; attempt += 1) {
    const image = await store.openCopy(volume, move);
    if (image === undefined || image.isWhole) return undefined;
    try {
      const result = await CopyLink.use<Received | boolean>(`volume ${volume.uid}`, options, (link) =>
        link.hasRanges ? byRanges(options, link, image) : receiveChunks({ link, image, volume, move, onDurable }),
      );
      // A copy by chunks returns true when it is complete, and false when the existing part differs from the source.
      await (result === false ? image.clear() : image.finish());
      onDurable();
      if (result !== false) return result === true ? undefined : result;
    } finally {
      await image.close();
    }
  }
  throw new DriverFailure(
    'CopyBroken',
    `volume ${volume.uid} keeps changing on host ${source.name} during the copy: stop all other programs that write to it`,
    true,
  );
}

function byRanges({ volume, move, base, onDurable }: CopyOptions, link: CopyLink, image: CopyImage): Promise<Received> {
  return receiveRanges({
    link,
    image,
    base,
    pool: volume.pool,
    wanted: { uid: volume.uid, move },
    trustMs: TRUST_MS.move,
    async begin({ stamp, imageBytes }) {
      if (stamp === undefined) throw link.broken('it has no stamp');
      if (!image.canContinueFrom({ ...stamp, imageBytes })) await image.clear();
      await image.claim({ ...stamp, imageBytes });
      onDurable();
    },
    async onDurable(bytes) {
      await image.sync(Math.floor(bytes / CHUNK_BYTES));
      onDurable();
    },
  });
}
