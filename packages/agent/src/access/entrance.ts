/**
 * An entrance is the path by which a connection reaches the API: a Unix socket, a tunnel from another host, or the
 * remote API over TLS.
 */
import type { IncomingMessage } from 'node:http';
import type { Permit } from '@n3x/core/model/user/actor';

/**
 * The follow and the commit behind a request, which its proposals record. A follow keeps the cluster at the newest
 * commit of a Git branch.
 */
export type FollowStamp = Pick<Permit, 'commit' | 'follow'>;

/** How a connection reached the API. */
export type Entrance =
  /** A Unix socket. Without `user` it is the main one, whose callers need no permission. */
  | { readonly via: 'socket'; readonly user?: string }
  /** A follow on this host. It has the rights of the key with this id. */
  | { readonly via: 'socket'; readonly follow: { readonly key: string; readonly stamp: FollowStamp } }
  /** A tunnel from another member. */
  | { readonly via: 'tunnel'; readonly hostId: number }
  /** The remote API. Each request needs a key. */
  | {
      readonly via: 'tls';
      /** The IP address of the client, also behind a trusted proxy. */
      addressOf(request: IncomingMessage): string;
      /** Called for each request with a valid key. The connection then no longer counts as unauthenticated. */
      proven(): void;
    };

/** Marks a request that another host has forwarded. It is never forwarded again. */
export const FORWARDED_HEADER = 'n3x-forwarded';
/** Names the caller of a forwarded request. */
export const CALLER_HEADER = 'n3x-caller';
