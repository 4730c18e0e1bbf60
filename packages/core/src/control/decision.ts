/**
 * Types for the input and output of the leader's controllers, which look at the cluster state and return decisions. A
 * node is a host in the Raft group.
 */

import type { Command } from '../machine/command.ts';
import type { HostTrouble } from '../model/host/host-trouble.ts';
import type { Vm } from '../model/vm/vm.ts';
import type { ConfChange, ConfState, LogIndex, NodeId } from '../raft/types.ts';

/** The leader's knowledge of another node. */
export interface PeerView {
  /** Highest log index that the node is known to have. */
  readonly match: LogIndex;
  /** Monotonic time of its last message; null if there was none. */
  readonly lastHeardMs: number | null;
  /** Monotonic time since which its messages have arrived without a gap; null if there was none. */
  readonly heardSinceMs: number | null;
  /**
   * Monotonic time at which this host applied the entry that marked the peer unreachable, whoever was leader then; null
   * while the peer is reachable. A new leader therefore does not restart the count.
   */
  readonly unreachableSinceMs: number | null;
  /** Whether its messages may have arrived only through a relay. The leader may have no direct connection to it. */
  readonly isRelayed?: boolean;
  /** Set unless it is known to keep up with the log: why it is behind, or that this is not known yet. */
  readonly behind?: HostTrouble | 'unknown' | undefined;
}

/** The leader's view of the group. */
export interface LeaderView {
  readonly selfId: NodeId;
  /** Wall clock, ms since 1970. For deadlines set by users, never for safety. */
  readonly wallMs: number;
  /** The applied configuration. */
  readonly confState: ConfState;
  /** Whether the log has a configuration change that is not applied yet. */
  readonly confChangePending: boolean;
  /** Whether leadership is being transferred. */
  readonly transferring: boolean;
  /** The commit index. */
  readonly committed: LogIndex;
  /** Monotonic time of the last configuration change that this leader has seen, or else of its first pass. */
  readonly confSinceMs: number;
  /** Monotonic time of this leader's last attempt to transfer leadership; null if there was none. */
  readonly transferTriedMs: number | null;
  /** Monotonic time of its first pass as leader, or of its first pass after a suspension. */
  readonly leaderSinceMs: number;
  /** Monotonic time at which it last continued after a suspension as leader, if ever. */
  readonly wokeMs?: number | undefined;
  /** Whether the leader's own VMs may keep running after its lease ends; see `lease/single-host.ts`. */
  readonly isUnfenced?: boolean;
  /** Hosts that accept the leader's stream now. Only these are added to the group. */
  readonly connected: ReadonlySet<NodeId>;
  /** Other nodes of the configuration by id. */
  readonly peers: ReadonlyMap<NodeId, PeerView>;
  /** Whether a pending VM should not be placed yet, because its former host may be about to return. */
  readonly awaitsHost?: (vm: Vm) => boolean;
  /** Whether a lost agent keeps its VMs for now, because most other agents were lost with it. */
  readonly isInOutage?: (id: NodeId) => boolean;
  /**
   * Returns how many more commands of a type this pass accepts. A controller that remembers its position must stop at
   * that limit.
   */
  readonly roomFor?: (type: Command['type']) => number;
  /** Keys of decisions that were submitted, but neither applied nor refused yet. */
  readonly inFlight: ReadonlySet<string>;
}

/** Something the leader should do. Decisions with the same key are the same, and are not repeated while in flight. */
export type Decision =
  | { readonly type: 'command'; readonly key: string; readonly command: Command }
  | { readonly type: 'confChange'; readonly key: string; readonly change: ConfChange }
  | { readonly type: 'transferLeader'; readonly key: string; readonly to: NodeId };

/** Settings of the controllers. */
export interface ControlOptions {
  /** Silence in ms after which a host counts as unreachable. */
  readonly lostAfterMs: number;
  /**
   * An unreachable host counts as reachable again once its last message is at most this old, in ms. Less than
   * `lostAfterMs`.
   */
  readonly backWithinMs: number;
  /** A learner counts as caught up when it lacks at most this many committed entries. */
  readonly caughtUpEntries: number;
  /** Minimum time in ms between two leadership transfers. Nothing can be written during a transfer. */
  readonly transferPauseMs: number;
  /**
   * How long a complete set of healthy voters stays unchanged before some of them are exchanged for better ones, as a
   * multiple of the time after which a dead voter is replaced.
   */
  readonly rebalancePatience: number;
}

/** Default settings. */
export const CONTROL_OPTIONS: ControlOptions = {
  lostAfterMs: 4000,
  backWithinMs: 2000,
  caughtUpEntries: 256,
  transferPauseMs: 5000,
  rebalancePatience: 10,
};

/** Whether the leader has heard from a node within `withinMs`. Always true for itself. */
export function wasHeardWithin(view: LeaderView, id: NodeId, withinMs: number, nowMs: number): boolean {
  if (id === view.selfId) return true;
  const last = view.peers.get(id)?.lastHeardMs ?? null;
  return last !== null && nowMs - last <= withinMs;
}
