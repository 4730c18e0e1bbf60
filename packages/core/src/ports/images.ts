/**
 * The images on one host. Actions are messages: `perform` returns immediately, and the outcome comes back to the loop as
 * an `imageDone` input, after an `imagesObserved` input that shows the effect. Every action is idempotent.
 */

import type { BackupTarget } from '../model/backup/backup-target.ts';
import type { ImageContent, ImageProgress, ImageRequest, ImageSource } from '../model/image/image.ts';
import type { NodeId } from '../raft/types.ts';
import type { DriverOutcome } from './driver.ts';
import type { Mark } from './mark.ts';
import type { PartRef } from './snapshots.ts';

/** One action on one image. Each image has at most one in progress, but `drop` may follow the others. */
export type ImageAction =
  /**
   * Download or receive the source, and convert it. An interrupted download is resumed. A failure that is not retriable
   * would be the same on every host. `limitMib` bounds the source and the raw result.
   */
  | {
      readonly type: 'make';
      readonly id: string;
      readonly pool: string;
      readonly limitMib: number;
      /**
       * A volume in a snapshot on this host is used without conversion. An interrupted attempt starts from the
       * beginning.
       */
      readonly source: Exclude<ImageSource, { type: 'vm' }> | ({ readonly type: 'snapshot' } & PartRef);
      readonly format?: ImageRequest['format'];
    }
  /**
   * Copy the image from the host `sourceId`. An interrupted attempt is resumed. The image is complete only with the
   * right digest.
   */
  | {
      readonly type: 'fetch';
      readonly id: string;
      readonly pool: string;
      readonly content: ImageContent;
      readonly sourceId: NodeId;
    }
  /** Read the image from a backup. An interrupted attempt begins again. It becomes whole only with the right digest. */
  | {
      readonly type: 'restore';
      readonly id: string;
      readonly pool: string;
      readonly content: ImageContent;
      readonly target: BackupTarget;
      readonly backup: string;
    }
  /** Delete the image, whole or not. It first aborts other work on it. Volumes that were made from it stay. */
  | { readonly type: 'drop'; readonly id: string };

/** An image as found on the host. It is read from disk, never from memory alone. */
export interface ObservedImage {
  readonly id: string;
  readonly pool: string;
  /** Describes its data. Present only when the image is complete and durable. */
  readonly content?: ImageContent;
  /** The cluster and host that created it. Several clusters may have left images with the same id. */
  readonly mark?: Mark;
}

/** What the driver tells the loop. */
export type ImageInput =
  | { readonly type: 'imageDone'; readonly token: number; readonly outcome: DriverOutcome }
  // The progress of an action.
  | { readonly type: 'imageMoved'; readonly token: number; readonly progress: ImageProgress }
  /** All images in the host's pools, as far as these can be read. */
  | { readonly type: 'imagesObserved'; readonly images: readonly ObservedImage[] };

/** What the host must implement to manage images. */
export interface ImagePort {
  /** The `imageDone` input repeats `token`. */
  perform(token: number, action: ImageAction): void;
}
