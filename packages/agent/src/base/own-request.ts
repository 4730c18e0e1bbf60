/** A request that n3xd sends to its own API, so that it gets the same checks and refusals as a user's. */
import type { OperationId } from '@n3x/core/api/routes';
import type { Follow } from '@n3x/core/model/follow/follow';

export interface OwnRequest {
  /** Its answer must say whether something has changed. */
  readonly operation: OperationId;
  /** The name in its path. */
  readonly name?: string;
  readonly body?: object;
  /** Set for the request of a follow, which has the rights of its key. Otherwise it has those of the main socket. */
  readonly followed?: { readonly follow: Follow; readonly commit: string };
  readonly acceptsHarms?: boolean;
  readonly isDryRun?: boolean;
}

/** Resolves with whether the request has changed anything. Rejects with its error. */
export type SendOwnRequest = (request: OwnRequest, signal: AbortSignal) => Promise<boolean>;
