/**
 * Defines a defect: a deliberate bug for testing the explorer, which searches all states of a small Raft group. A
 * defect alters the messages or the disk of a node. If the explorer finds these bugs, its other results are credible.
 */
import type { MemoryStorage } from '@n3x/core/raft/memory-storage';
import type { RawNode } from '@n3x/core/raft/raw-node';
import type { HardState, Message } from '@n3x/core/raft/types';

/** A defect of every node. It has no state: its behaviour follows from the node. */
export interface Defect {
  readonly name: string;
  /** One line: the node's wrong behaviour. */
  readonly summary: string;
  /** The scenario that finds it fastest. */
  readonly scenario: string;
  /** Replaces a message from another node or from the storage. */
  receive?(message: Message, raw: RawNode): readonly Message[];
  /** Replaces an outgoing message. */
  send?(message: Message, raw: RawNode): Message;
  /** Changes the disk before a restart. */
  restart?(disk: MemoryStorage): void;
  /** Changes the hard state that a restarting node reads. */
  readHardState?(hardState: HardState): HardState;
  /** Whether messages that depend on a write leave before the write is durable. */
  readonly sendsBeforeSync?: boolean;
  /** Whether a candidate requests votes before its own vote is durable. */
  readonly asksBeforeSync?: boolean;
}
