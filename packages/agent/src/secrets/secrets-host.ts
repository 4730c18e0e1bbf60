/** The interfaces through which the code for secrets uses its daemon. */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { SecretInput } from '@n3x/core/ports/secrets';

/** Time limit in ms of a request, and a signal that ends it early. */
export interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** The parts of a member that its secrets need. */
export interface SecretsHost {
  readonly hostId: number;
  readonly dataDir: string;
  /** The directory of the socket. */
  readonly runDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  /** The daemon's handle on the host's loop. */
  readonly shell: {
    readonly state: ClusterState;
    readonly status: { readonly leaderId: number };
    handle(input: SecretInput): void;
    readBarrier(limits: Limits): Promise<unknown>;
    command(command: Command, options: Limits & { readonly requestId: string }): Promise<unknown>;
    subscribe(listener: { changed(changes: readonly ObjectChange[]): void; reset(): void }): () => void;
  };
}
