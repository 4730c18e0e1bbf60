/** The images of a host's snapshots, for those who read them or receive them. */
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { ByteRange, PoolDriver } from './pool-driver.ts';

/** An image that is open for reading. */
export interface ImageReader extends AsyncDisposable {
  /** Reads ranges into `bytes`, one behind the other. */
  read(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void>;
}

/** A volume as it was at one moment, without an image of its own. It can end at any time, and then everything rejects. */
export interface ImageView {
  readonly bytes: number;
  readonly usedBytes: number;
  open(): Promise<ImageReader>;
  /** Rejects unless all reads so far have had the data of its moment. Call this before a copy counts. */
  confirm(): Promise<void>;
  /** As in `PoolDriver`. */
  data(): Promise<readonly ByteRange[]>;
  /** As in `PoolDriver`. `base` may be a view that has ended. */
  changes(base: PooledImage): Promise<readonly ByteRange[] | undefined>;
}

/** The directory of an image, and the driver of its pool. */
export interface PooledImage {
  readonly directory: string;
  readonly driver: PoolDriver;
  /** If it is present, the driver knows no image in the directory. */
  readonly view?: ImageView;
}

/** The images of a host's snapshots. */
export interface SnapshotImages {
  /** One volume of a whole snapshot. Undefined when this host does not have it. */
  part(ref: PartRef): Promise<PooledImage | undefined>;
  /** The same, or a view in its place. That may have ended, and then serves only as the base of a later one. */
  partOrView(ref: PartRef): Promise<PooledImage | undefined>;
  /** The volume of which this host has had a view. It may have changed since. */
  viewedVolume(ref: PartRef): Promise<PooledImage | undefined>;
  /**
   * The directories for a snapshot that is being fetched, one per volume. They keep their content between attempts, and
   * the receiver may keep notes there. Undefined when the snapshot is whole already.
   */
  receive(id: string, volumes: readonly HostVolume[]): Promise<readonly PooledImage[] | undefined>;
  /** Notes how many bytes of a fetch are durable. */
  progress(id: string, copiedBytes: number): Promise<void>;
  /** Seals the received images, which must be complete and durable. The snapshot is whole from then on. */
  finish(id: string, comparedPercent?: number): Promise<void>;
}
