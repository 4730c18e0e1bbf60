/** The events of a trace: everything that distinguishes one run from another. */
import type { Role } from '@n3x/core/raft/types';
import type { NetworkEvent } from '../world/network.ts';

/** One event, without its time. Hosts appear by name, and messages by Raft id. */
export type TraceEvent =
  | {
      readonly type: 'start';
      readonly host: string;
      /** Its Raft id, which its messages carry. */
      readonly id: number;
      /** The last applied index, and the last index of its log. */
      readonly applied: number;
      readonly last: number;
    }
  | { readonly type: 'stop'; readonly host: string; readonly kind: 'process' | 'power' }
  | { readonly type: 'role'; readonly host: string; readonly role: Role; readonly term: number }
  | { readonly type: 'apply'; readonly host: string; readonly index: number; readonly hash: string }
  | {
      readonly type: 'write';
      readonly host: string;
      /**
       * The indexes of the first and last written entry. This and the following fields are 0 if the write lacks that
       * part.
       */
      readonly first: number;
      readonly last: number;
      readonly term: number;
      readonly vote: number;
      /** The index of the written snapshot. */
      readonly snapshot: number;
    }
  | { readonly type: 'message'; readonly event: NetworkEvent }
  | { readonly type: 'fault'; readonly text: string }
  // A client sends a request (`invoke`), or gets its answer (`return`).
  | { readonly type: 'invoke'; readonly client: number; readonly text: string; readonly host: string }
  | { readonly type: 'return'; readonly client: number; readonly text: string; readonly host: string }
  | { readonly type: 'note'; readonly text: string };
