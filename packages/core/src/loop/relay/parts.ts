/** What the code for relays needs from its loop. */

import type { Random } from '../../base/random.ts';
import type { Proposal } from '../../machine/command.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { ReadOutcome } from '../../ports/client.ts';
import type { JournalPort } from '../../ports/journal.ts';
import type { TransportPort } from '../../ports/transport.ts';
import type { LogIndex, NodeId } from '../../raft/types.ts';
import type { LeaseRenewMessage } from '../../wire/peer-message.ts';
import type { Consensus } from '../consensus.ts';

/** The parts of a host's loop, and the callbacks into it, that both sides of a relay use. */
export interface RelayParts {
  readonly hostId: NodeId;
  /** The option of the same name in `LoopOptions`. */
  readonly directHosts: number;
  readonly consensus: Consensus;
  readonly transport: Pick<TransportPort, 'send'>;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly random: Random;
  state(): ClusterState;
  /** Like `Replica.readable`. */
  readable(data: Uint8Array): Proposal | undefined;
  /** Whether the host obeys the input `runAlone`. */
  runsAlone(): boolean;
  /** Begins a linearizable read. */
  read(done: (outcome: ReadOutcome) => void): void;
  /** On an agent: its relay has confirmed a read. */
  readConfirmed(context: string, index: LogIndex): void;
  /** On an agent: its relay has named another leader. */
  leaderChanged(leader: NodeId): void;
  /** On an agent: makes the renewal of its lease due. */
  renewLease(): void;
  /** On the leader: a relay has heard from an agent. */
  heard(id: NodeId, applied: LogIndex): void;
  /** On the leader: a relay has passed on a renewal. */
  renewal(id: NodeId, message: LeaseRenewMessage): void;
}
