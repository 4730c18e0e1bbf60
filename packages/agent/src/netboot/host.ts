/** What the parts of a boot server get from their daemon. */

import type { JoinAddress } from '@n3x/core/join/token';
import type { Command } from '@n3x/core/machine/command';
import type { CommandResult } from '@n3x/core/machine/command-result';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Secret } from '@n3x/core/model/secret/secret';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { NetbootInput } from '@n3x/core/ports/netboot';
import type { NetbootConfig } from '../config/config.ts';
import type { NixOptions } from '../nix/nix-calls.ts';
import type { PeerNode } from '../transport/node.ts';

/** What a boot server needs from its daemon. */
export interface BootServerHost {
  readonly hostId: number;
  readonly name: string;
  readonly config: NetbootConfig;
  readonly dataDir: string;
  readonly node: PeerNode;
  readonly journal: JournalPort;
  nix(): NixOptions;
  state(): ClusterState;
  /** Rejects after a few seconds without a quorum. */
  command(command: Command): Promise<CommandResult & { ok: true }>;
  /** Passes an input to the netboot reconciler. */
  deliver(input: NetbootInput): void;
  /** The members that a join token names. */
  tokenAddresses(): JoinAddress[];
  /** Decrypts a secret. */
  reveal(secret: Secret): Promise<Buffer>;
}
