/** The interface through which authentication and authorisation reach the host's state and its audit log. */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Permit } from '@n3x/core/model/user/actor';

/** Something for the audit log that is not a command: a refusal, a console, a backup, a revealed secret. */
export interface AccessNote extends Omit<Permit, 'checkedAt' | 'volumesOf' | 'reach'> {
  /** `unknown` when the caller has proven no identity. */
  readonly principal: string;
  /** What was asked for, if the action permits several things. */
  readonly operation?: string;
  readonly decision: 'allowed' | 'refused';
  /** The error code of a refusal. */
  readonly code?: string;
}

interface Limits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** What access decisions need from the host. */
export interface AccessHost {
  state(): ClusterState | null;
  local(): { readonly hostId: number | null; readonly name: string };
  /** Time in ms since this host last knew a leader with a quorum; 0 while it does. */
  withoutQuorumMs(): number;
  /** Waits until this host's state includes every change that was confirmed before the call. Returns that index. */
  readBarrier(limits: Limits): Promise<number>;
  command(command: Command, options: Limits & { readonly requestId: string }): Promise<unknown>;
  subscribe(listener: { changed(changes: readonly ObjectChange[]): void; reset(): void }): () => void;
  /** Writes to the audit log. Rejects with `N3X_STORAGE` only if it cannot record a user's reveal, backup, console or tunnel. */
  note(note: AccessNote): Promise<void>;
}
