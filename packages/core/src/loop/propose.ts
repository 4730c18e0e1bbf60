/** Proposes waiting commands of the loop itself and of this host's clients. */

import type { Command } from '../machine/command.ts';
import type { CommandResult } from '../machine/command-result.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Permit } from '../model/user/actor.ts';
import type { TracePort } from '../ports/trace.ts';
import type { Consensus } from './consensus.ts';
import type { OwnProposals } from './own-proposals.ts';
import type { PendingCommands } from './pending.ts';
import { tooLarge } from './relay/entry-size.ts';
import type { Topology } from './relay/topology.ts';

/** Maximum number of payload bytes in one proposal message to the leader. */
const PROPOSAL_BATCH_BYTES = 1024 * 1024;

/** The source and the destination of proposals. */
export interface Proposing {
  readonly consensus: Pick<Consensus, 'propose'> & Partial<Pick<Consensus, 'isBusy'>>;
  readonly state: ClusterState;
  /** Which agents use a relay. That limits the size of an entry. */
  readonly topology: Topology;
  readonly own: OwnProposals;
  readonly commands: PendingCommands;
  readonly encode: (requestId: string, command: Command, principal?: string, permit?: Permit) => Uint8Array;
  /**
   * Why a command cannot be written in the cluster's command format (its version of the log's rules); undefined when it
   * can.
   */
  readonly unreadable: (command: Command) => CommandResult | undefined;
  readonly nowMs: number;
  readonly trace?: TracePort | undefined;
}

/** Proposes as many waiting commands as the log accepts now. Call this only while a leader with a quorum is known. */
export function propose({
  consensus,
  state,
  topology,
  own,
  commands,
  encode,
  unreadable,
  nowMs,
  trace,
}: Proposing): void {
  if (own.hasQueued) {
    // Commands of a newer format are dropped. They are decided again until they can be written.
    const readable = own.take().filter(({ command }) => unreadable(command) === undefined);
    const payloads = readable.map(({ requestId, command }) => encode(requestId, command));
    // If Raft drops the commands, forget them. They are decided again.
    if (payloads.length > 0 && !consensus.propose(payloads)) own.clear();
  }
  if (!commands.hasUnproposed) return;
  // Group commit: new commands wait until part of the current batches is committed, and then go together.
  if (consensus.isBusy) return;
  const waiting = commands.takeUnproposed().filter(({ requestId, command }) => {
    const refusal = unreadable(command);
    if (refusal !== undefined) commands.applied(requestId, refusal);
    return refusal === undefined;
  });
  let done = 0;
  while (done < waiting.length) {
    const payloads: Uint8Array[] = [];
    let bytes = 0;
    let end = done;
    for (; end < waiting.length && bytes < PROPOSAL_BATCH_BYTES; end++) {
      const pending = waiting[end];
      if (pending === undefined) break;
      const payload = encode(pending.requestId, pending.command, pending.principal, pending.permit);
      const error = pending.proposedAtMs === null ? tooLarge(state, topology, payload.length) : undefined;
      if (error === undefined) payloads.push(payload);
      else commands.applied(pending.requestId, { ok: false, index: 0, error });
      bytes += payload.length;
    }
    if (payloads.length > 0 && !consensus.propose(payloads)) break;
    for (const pending of waiting.slice(done, end)) pending.proposedAtMs = nowMs;
    if (trace !== undefined) for (const { requestId } of waiting.slice(done, end)) trace.proposed(requestId);
    done = end;
  }
  if (done < waiting.length) commands.putBack(waiting.slice(done));
}
