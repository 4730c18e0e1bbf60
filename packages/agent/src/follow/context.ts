/** What the follow port needs from its daemon. */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { SourceRefs } from '@n3x/core/model/cluster/sources';
import type { SendOwnRequest } from '../base/own-request.ts';
import type { NixOptions } from '../nix/nix-calls.ts';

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
  readonly send: SendOwnRequest;
}
