/** What the follow port needs from its daemon. */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { SourceRefs } from '@n3x/core/model/cluster/sources';
import type { Follow } from '@n3x/core/model/follow/follow';
import type { NixOptions } from '../nix/nix-calls.ts';

/** A request of a follow to this host's API. */
export interface OwnRequest {
  readonly operation: 'createRollout' | 'applyCollection';
  /** The name in its path. */
  readonly name?: string;
  readonly body: object;
  readonly follow: Follow;
  readonly commit: string;
  readonly isDryRun: boolean;
}

/** The daemon, as the follow port sees it. */
export interface FollowContext {
  /** The name of this host. */
  readonly name: string;
  readonly dataDir: string;
  /** The state directory of VMs, which the user of Nix can enter. */
  readonly stateDir: string;
  nix(): NixOptions;
  /** This host's `nix.nixpkgs` and `nix.microvm`. */
  readonly sources: SourceRefs;
  state(): ClusterState;
  /** Resolves with whether the request has changed anything. Rejects with its error. */
  send(request: OwnRequest, signal: AbortSignal): Promise<boolean>;
}
