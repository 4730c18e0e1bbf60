/**
 * Interfaces for reading and receiving the images of a host's snapshots. A part is one volume of a snapshot. A snapshot
 * is whole when all its data is on this host.
 */

import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { ByteRange, PoolDriver } from './pool-driver.ts';
import type { ReadableFolder } from './readable-folder.ts';

/** An image that is open for reading. */
export interface ImageReader extends AsyncDisposable {
  /** Reads the ranges into `bytes`, one after the other. */
  read(ranges: readonly ByteRange[], bytes: Uint8Array): Promise<void>;
}

/**
 * A view: read access to a volume as it was at one point in time, without an image of its own. It can end at any time,
 * and then all methods reject.
 */
export interface ImageView {
  readonly bytes: number;
  readonly usedBytes: number;
  open(): Promise<ImageReader>;
  /**
   * Rejects unless all reads so far have returned the data of that point in time. Call this before treating a copy as
   * valid.
   */
  confirm(): Promise<void>;
  /** Returns the ranges that may hold data, as in `PoolDriver`. */
  data(): Promise<readonly ByteRange[]>;
  /** Gives up all other ranges, so that the guest's writes to them take no space. Reading one ends the view. */
  keepOnly(ranges: readonly ByteRange[]): Promise<void>;
}

/** What the recorded writes to a volume tell about an image of it. */
export interface ImageHistory {
  /**
   * The ranges in which the image may differ from the volume at another moment, such as the id of a snapshot. It also
   * tells the volume's size then, and its place in that snapshot. Undefined if that is not known.
   */
  since(moment: string): Promise<{ changes: readonly ByteRange[]; bytes: number; position: number } | undefined>;
}

/** The directory of an image, and the driver of its pool. */
export interface PooledImage {
  readonly directory: string;
  readonly driver: PoolDriver;
  /** Set if the data comes from a view. The driver then has no image in the directory. */
  readonly view?: ImageView;
  readonly history?: ImageHistory | undefined;
  /** Set for a folder, which has no image either. `tree` is its copy in the pool, if it has one. */
  readonly folder?: ReadableFolder & { readonly tree?: string | undefined; readonly isChanging?: boolean };
}

/** The images of a host's snapshots. */
export interface SnapshotImages {
  /** One volume of a whole snapshot. Undefined when this host does not have it. */
  part(ref: PartRef): Promise<PooledImage | undefined>;
  /**
   * Like {@link part}, but may return a view instead, and adds the history.
   */
  partOrView(ref: PartRef): Promise<PooledImage | undefined>;
  /** The volume behind a view that this host has had. The volume may have changed since. */
  viewedVolume(ref: PartRef): Promise<PooledImage | undefined>;
  /**
   * The directories for a snapshot that is being fetched, one per volume. They keep their content between attempts, and
   * the receiver may keep notes there. Undefined when the snapshot is whole already.
   */
  receive(id: string, volumes: readonly HostVolume[]): Promise<readonly PooledImage[] | undefined>;
  /** Notes how many bytes of a fetch are durable. */
  progress(id: string, copiedBytes: number): Promise<void>;
  /**
   * Makes the received images read-only. They must be complete and durable. The snapshot is whole from then on. For a
   * replica, `comparedPercent` says how far the gradual comparison with its source has come.
   */
  finish(id: string, comparedPercent?: number): Promise<void>;
}
