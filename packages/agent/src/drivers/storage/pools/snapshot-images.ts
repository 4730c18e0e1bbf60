/** The images of a host's snapshots, for those who read them or receive them. */
import type { HostVolume } from '@n3x/core/model/volume';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { PoolDriver } from './pool-driver.ts';

/** The directory of an image, and the driver of its pool. */
export interface PooledImage {
  readonly directory: string;
  readonly driver: PoolDriver;
}

/** The images of a host's snapshots. */
export interface SnapshotImages {
  /** One volume of a whole snapshot. Undefined when this host does not have it. */
  part(ref: PartRef): Promise<PooledImage | undefined>;
  /**
   * The directories for a snapshot that is being fetched, one per volume. They keep their content between attempts, and
   * the receiver may keep notes there. Undefined when the snapshot is whole already.
   */
  receive(id: string, volumes: readonly HostVolume[]): Promise<readonly PooledImage[] | undefined>;
  /** Notes how many bytes of a fetch are durable. */
  progress(id: string, copiedBytes: number): Promise<void>;
  /** Seals the received images, which must be complete and durable. The snapshot is whole from then on. */
  finish(id: string): Promise<void>;
}
