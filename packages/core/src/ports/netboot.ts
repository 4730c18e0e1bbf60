/** The port for the work of a boot server. Actions are messages, and idempotent. At most one build runs at a time. */

import type { BuiltImage } from '../model/netboot/boot-image.ts';
import type { BuiltInstall, DiskLayout } from '../model/netboot/install.ts';

/**
 * Builds the first of `configurations` that the flake has: as an `image` to boot from the network, or as a system to
 * `install` on a disk. `root` names the link that protects the result from garbage collection.
 */
export interface NetbootBuild {
  readonly type: 'image' | 'install';
  readonly root: string;
  readonly flake: string;
  readonly configurations: readonly string[];
}

export type NetbootAction =
  | NetbootBuild
  /** Start or stop answering machines that boot from the network. With `roots`, release all other builds. */
  | { readonly type: 'serve'; readonly isOn: boolean; readonly roots: readonly string[] | undefined };

/** The result of an action. */
export type NetbootOutcome =
  | { readonly type: 'image'; readonly built: BuiltImage }
  | { readonly type: 'install'; readonly built: BuiltInstall; readonly layout: DiskLayout }
  /** `missing`: the roots of the action that do not exist. */
  | { readonly type: 'serve'; readonly url: string | undefined; readonly missing?: readonly string[] | undefined }
  | { readonly type: 'failure'; readonly message: string; readonly retriable: boolean };

/** What the netboot driver tells the loop. */
export type NetbootInput =
  | { readonly type: 'netbootDone'; readonly token: number; readonly outcome: NetbootOutcome }
  /** The installer with this key, which a user has accepted, has contacted the boot server. */
  | { readonly type: 'installerHeard'; readonly peerId: string };

/** What a boot server must implement. */
export interface NetbootPort {
  /** The `netbootDone` input repeats `token`. */
  perform(token: number, action: NetbootAction): void;
  /** Ends a build soon. Its outcome still follows. */
  cancel(token: number): void;
}
