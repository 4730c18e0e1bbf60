/**
 * The replicated state of one host. Committed entries go in; changes for the store and for watchers come out. It reads
 * and writes commands in the format in force (the version of the commands that the cluster has agreed on), and stops
 * before the first entry that it cannot read.
 */
import { assert } from '../base/assert.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import { applyConfState, applyEmpty, applyProposal } from '../machine/apply.ts';
import { auditLineFor } from '../machine/audit-line.ts';
import type { Command, Proposal } from '../machine/command.ts';
import { newerFormatError } from '../machine/command-format.ts';
import type { CommandResult } from '../machine/command-result.ts';
import { writtenIn } from '../machine/fields-since.ts';
import { supportsFormat } from '../machine/format-range.ts';
import { type DecodedProposal, encodeProposal } from '../machine/proposal-codec.ts';
import { STATE_LIMITS } from '../machine/state/history.ts';
import type { RecordChange } from '../machine/state/record.ts';
import type { ObjectRecordChange } from '../machine/state/record-codec.ts';
import { ClusterState } from '../machine/state/state.ts';
import type { Changes } from '../machine/state/transaction.ts';
import type { StateCodec } from '../machine/state-codec.ts';
import type { ObjectChange } from '../model/object.ts';
import type { Permit } from '../model/user/actor.ts';
import type { AuditPort } from '../ports/audit.ts';
import type { JournalPort } from '../ports/journal.ts';
import type { TracePort } from '../ports/trace.ts';
import type { ConfState, Entry } from '../raft/types.ts';
import { AppliedWrites } from './applied-writes.ts';
import type { LoopOptions } from './options.ts';

/** What a replica needs from its loop. */
export interface ReplicaParts {
  readonly options: Pick<LoopOptions, 'hostId' | 'commandFormats'>;
  readonly codec: StateCodec;
  readonly journal: JournalPort;
  readonly audit?: AuditPort | undefined;
  readonly trace?: TracePort | undefined;
  /** Gives the result of a request to the clients that wait for it. */
  readonly answer: (requestId: string, result: CommandResult) => void;
}

/** A command with the other fields of its proposal. */
interface CommandToEncode {
  readonly requestId: string;
  readonly command: Command;
  /** The user behind the command; absent when a host acts on its own. */
  readonly principal?: string | undefined;
  /** How the API allowed the request, for the audit log and for a second check when the command is applied. */
  readonly permit?: Permit | undefined;
  /** Wall clock of this host. */
  readonly atMs: number;
}

/**
 * The replicated state of one host. Methods that apply entries throw {@link N3xError} `N3X_VERSION` if this build
 * cannot read one.
 */
export class Replica {
  readonly #parts: ReplicaParts;
  #state: ClusterState;
  /** Changes that watchers have not received yet. */
  #changes: ObjectChange[] = [];
  /** Caches the proposals of peers, from their check in `readable` until they are applied. */
  readonly #decodedProposals = new WeakMap<Uint8Array, DecodedProposal>();

  constructor(parts: ReplicaParts, index: number, records: Iterable<readonly [string, Uint8Array]>) {
    this.#parts = parts;
    this.#state = this.#load(index, records);
  }

  /** The applied state. Read only. */
  get state(): ClusterState {
    return this.#state;
  }

  /** Replaces the state with the state in a snapshot. Changes that watchers have not received are part of it. */
  restore(index: number, records: Iterable<readonly [string, Uint8Array]>): void {
    this.#parts.audit?.skipped(this.#state.index, index);
    this.#state = this.#load(index, records);
    this.#changes = [];
  }

  /**
   * Applies `entries` to a snapshot, without any effect on this replica, its clients or the audit log. The returned
   * `changes` build the new state from an empty store. No entry may be a configuration change.
   */
  rebuild(
    index: number,
    records: readonly (readonly [string, Uint8Array])[],
    entries: readonly Entry[],
  ): { readonly state: ClusterState; readonly changes: readonly RecordChange[] } | { readonly problem: string } {
    const { options, codec, journal } = this.#parts;
    try {
      const copy = new Replica({ options, codec, journal, answer: () => undefined }, index, records);
      const writes = new AppliedWrites((key, object) => codec.encode(key, object));
      for (const entry of entries) writes.add(copy.apply(entry, null), 0);
      return { state: copy.state, changes: [...records, ...writes.take()] };
    } catch (error) {
      if (error instanceof N3xError && error.code === ERROR_CODES.corrupt) return { problem: error.message };
      throw error;
    }
  }

  /** Replaces the state with another one at the same index. */
  replace(state: ClusterState): void {
    assert(state.index === this.#state.index, `a state at ${state.index} replaces the one at ${this.#state.index}`);
    this.#state = state;
    this.#changes = [];
  }

  #load(index: number, records: Iterable<readonly [string, Uint8Array]>): ClusterState {
    const state = ClusterState.fromRecords(index, records, STATE_LIMITS, this.#parts.codec);
    this.#stopUnlessReadable(state);
    return state;
  }

  /** Applies a committed entry and returns the changes for the store. `confState` comes with a configuration change. */
  apply(entry: Entry, confState: ConfState | null): readonly ObjectRecordChange[] {
    const { index, term } = entry;
    if (entry.type === 'confChange') {
      assert(confState !== null, 'a configuration change was applied without its configuration');
      return this.#recordChanges(applyConfState(this.#state, index, confState));
    }
    if (entry.data.length === 0) {
      applyEmpty(this.#state, index);
      return [];
    }
    this.#parts.trace?.applying();
    const { commandFormats } = this.#parts.options;
    const checked = this.#decodedProposals.get(entry.data);
    if (checked !== undefined) this.#decodedProposals.delete(entry.data);
    const decoded = checked ?? this.#parts.codec.proposal(entry.data, commandFormats);
    if (!decoded.ok) {
      if (decoded.reason === 'unsupportedFormat') throwUnsupportedFormat(index, decoded.format);
      // Commands are checked before they are proposed, so this is a bug. All hosts skip the entry in the same way.
      this.#parts.journal.log('error', 'loop.commandMalformed', { index, message: decoded.message });
      applyEmpty(this.#state, index);
      return [];
    }
    const { proposal } = decoded;
    const { audit } = this.#parts;
    const finishAuditLine = audit === undefined ? undefined : auditLineFor(this.#state, proposal);
    const outcome = applyProposal(this.#state, { index, term }, proposal, commandFormats);
    if (outcome.type === 'unsupportedFormat') throwUnsupportedFormat(index, outcome.format);
    if (proposal.command.type === 'commandFormatRaise') this.#stopUnlessReadable(this.#state);
    const line = finishAuditLine?.(outcome);
    if (line !== undefined) audit?.applied(line, proposal.atMs);
    this.#parts.trace?.applied({ index, proposal, result: outcome.result, changes: outcome.objectChanges });
    this.#parts.answer(proposal.requestId, outcome.result);
    return this.#recordChanges(outcome);
  }

  /** Queues the changes for watchers, and returns those for the store. */
  #recordChanges(changes: Changes): readonly ObjectRecordChange[] {
    for (const change of changes.objectChanges) this.#changes.push(change);
    return changes.changes;
  }

  /** Returns the changes that watchers have not received yet. */
  takeChanges(): readonly ObjectChange[] {
    const changes = this.#changes;
    if (changes.length > 0) this.#changes = [];
    return changes;
  }

  /** Encodes a command as the payload of an entry, in the format in force. */
  encode({ requestId, command, principal, permit, atMs }: CommandToEncode): Uint8Array {
    const format = this.#formatInForce;
    const host = this.#state.host(this.#parts.options.hostId)?.name ?? 'unknown';
    const by = principal === undefined ? undefined : { principal, host, ...permit };
    return encodeProposal({ format, requestId, atMs, by, command: writtenIn(format, command) });
  }

  /** Returns the error for a client whose command needs a newer format than the one in force, or else undefined. */
  unreadable(command: Command): CommandResult | undefined {
    return this.#state.cluster === undefined ? undefined : newerFormatError(this.#state, this.#formatInForce, command);
  }

  /** A peer's proposal, if this host and every voter can read it. A faulty build might send another format. */
  readable(data: Uint8Array): Proposal | undefined {
    const decoded =
      this.#decodedProposals.get(data) ?? this.#parts.codec.proposal(data, this.#parts.options.commandFormats);
    this.#decodedProposals.set(data, decoded);
    return decoded.ok && decoded.proposal.format <= this.#formatInForce ? decoded.proposal : undefined;
  }

  get #formatInForce(): number {
    return this.#state.cluster?.commandFormat ?? this.#parts.options.commandFormats[0];
  }

  /** Stops before any entry is applied to a state whose format this build has no rules for. */
  #stopUnlessReadable({ cluster, index }: ClusterState): void {
    if (cluster === undefined || supportsFormat(this.#parts.options.commandFormats, cluster.commandFormat)) return;
    const format = cluster.commandFormat;
    if (format > this.#parts.options.commandFormats[1]) throwUnsupportedFormat(index, format);
    const message = `the cluster still uses the old command format ${format}: install the version that the other hosts run, and see "n3xctl manual upgrades"`;
    throw new N3xError(ERROR_CODES.version, message, { details: { index, format } });
  }
}

/** Throws `N3X_VERSION` to stop this build, because it would otherwise diverge from the others. */
function throwUnsupportedFormat(index: number, format: number): never {
  const message = `the log has a command of format ${format}, which this n3xd cannot read: install the version that the other hosts run`;
  throw new N3xError(ERROR_CODES.version, message, { details: { index, format } });
}
