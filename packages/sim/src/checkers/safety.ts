/** Combines the safety checkers and calls them in the right order. */

import type { HostLoop, LoopStatus } from '@n3x/core/loop/host-loop';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { ObservedHost, WorldObserver } from '../world/observer.ts';
import { AccessRules } from './access.ts';
import { AddressRules } from './addresses.ts';
import { AgentRules } from './agents.ts';
import { CollectionRules } from './collections.ts';
import { CommittedLog } from './committed-log.ts';
import { ConfigurationChanges } from './configuration-changes.ts';
import { DivergenceAlarms } from './divergence.ts';
import { DurablePromises } from './durable-promises.ts';
import { ElectionSafety } from './election-safety.ts';
import { LockRules } from './locks.ts';
import { LogMatching } from './log-matching.ts';
import { LogViews } from './log-views.ts';
import { MovedVmRules } from './moved-vms.ts';
import { ProtectedVmRules } from './protected-vms.ts';
import { Quorums } from './quorums.ts';
import { ReferenceMachine, type Watch } from './reference-machine.ts';
import { RefusalRules } from './refusals.ts';
import { SetRules } from './sets.ts';
import { SourceRules } from './sources.ts';
import { UpkeepRules } from './upkeep.ts';

/** The loop and the status of a host at the last check. A host that has made no progress since is not checked again. */
interface LastChecked {
  readonly loop: HostLoop;
  readonly status: LoopStatus;
}

/** All checks that run at every step. */
export class SafetyCheckers implements WorldObserver {
  readonly views = new LogViews();
  readonly elections = new ElectionSafety();
  /** Checks that holders of locks agree with the log. */
  readonly locks = new LockRules();
  /** Checks the assignment of addresses. */
  readonly addresses = new AddressRules();
  /** Checks the updates of sets of VMs. */
  readonly sets = new SetRules();
  /** Checks the sources that guests are built from. */
  readonly sources = new SourceRules();
  /** Checks each change against the rights of its sender. */
  readonly access = new AccessRules();
  /** Checks the proposals of agents. */
  readonly agents = new AgentRules();
  /** Compares applies with their plans. */
  readonly collections = new CollectionRules();
  readonly #alarms = new DivergenceAlarms();
  readonly #refusals = new RefusalRules();
  readonly #upkeep = new UpkeepRules();
  readonly #moved = new MovedVmRules();
  readonly #protected = new ProtectedVmRules();
  readonly #logs = new LogMatching();
  readonly #promises = new DurablePromises();
  readonly #quorums = new Quorums();
  readonly #configurationChanges = new ConfigurationChanges(this.views);
  readonly #seen = new Map<NodeId, LastChecked>();
  readonly #codec: StateCodec;
  #committed: CommittedLog | undefined;
  #reference: ReferenceMachine | undefined;

  readonly #onApplied: Watch;

  /** `codec` decodes the hosts' writes. `applied` is called with the changes of each committed entry. */
  constructor(codec: StateCodec, applied: Watch = () => undefined) {
    this.#codec = codec;
    this.#onApplied = applied;
  }

  /** The reference state. Undefined until the first daemon has started. */
  get reference(): ReferenceMachine | undefined {
    return this.#reference;
  }

  /** The first daemon that starts provides the initial state of the reference machine. */
  started(host: ObservedHost, stored: StoredState): void {
    this.#promises.started(host, stored);
    this.views.started(host, stored);
    if (this.#reference === undefined) {
      this.#committed = new CommittedLog(stored.applied.index);
      this.#reference = new ReferenceMachine(this.#committed, stored, this.#codec, (changes, proposal) => {
        if (proposal !== undefined) {
          this.access.applied(proposal);
          this.agents.applied(proposal);
          this.#refusals.applied(proposal);
          if (this.#reference !== undefined) this.#alarms.applied(proposal.proposal.command, this.#reference.state);
          if (this.#reference !== undefined) this.collections.applied(proposal, this.#reference.state);
        }
        this.locks.applied(changes);
        this.addresses.applied(changes);
        this.sets.applied(changes);
        const isRolloutControl = proposal?.proposal.command.type === 'rolloutControl';
        if (this.#reference !== undefined) this.#upkeep.applied(changes, this.#reference.state, isRolloutControl);
        if (this.#reference !== undefined) this.#moved.applied(changes, this.#reference.state);
        if (this.#reference !== undefined) this.#protected.applied(this.#reference.state, proposal);
        this.sources.applied(changes);
        this.#onApplied(changes, proposal);
      });
    }
    this.#committed?.started(host);
    this.#quorums.started(host);
    this.#configurationChanges.started(host);
    this.#seen.delete(host.id);
  }

  discarded(host: ObservedHost): void {
    this.views.discarded(host);
    this.#seen.delete(host.id);
  }

  writing(host: ObservedHost, write: StorageWrite): void {
    const log = this.views.of(host);
    this.#logs.writing(host, write, log);
    this.#configurationChanges.writing(host, write, this.#committed?.lastIndex ?? 0);
    const first = write.entries?.[0];
    if (first !== undefined && write.snapshot === undefined) this.#promises.replacing(host, first.index, log);
    if (write.compact !== undefined) this.#committed?.compacting(host, write.compact.index, log);
    this.views.writing(host, write);
  }

  sending(host: ObservedHost, _to: NodeId, message: PeerMessage): void {
    this.elections.sending(host, message);
    this.#quorums.sending(host, message);
    this.#promises.sending(host, message, this.views.of(host));
  }

  answered(host: ObservedHost, requestId: string, outcome: CommandOutcome): void {
    this.#reference?.answered(host, requestId, outcome);
  }

  settled(host: ObservedHost, status: LoopStatus): void {
    const { loop } = host;
    if (loop === undefined) return;
    this.#alarms.settled(host);
    const before = this.#seen.get(host.id);
    if (before?.loop === loop && isSameProgress(before.status, status)) return;
    this.#seen.set(host.id, { loop, status });
    this.elections.settled(host, status);
    this.#quorums.settled(host, status, this.views.of(host), this.#committed?.lastIndex ?? 0);
    this.#committed?.settled(host, status, this.views.of(host));
    this.#reference?.settled(host, status);
  }
}

function isSameProgress(a: LoopStatus, b: LoopStatus): boolean {
  return a.role === b.role && a.term === b.term && a.commitIndex === b.commitIndex && a.appliedIndex === b.appliedIndex;
}
