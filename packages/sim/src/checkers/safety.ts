/** Combines the safety checkers and calls them in the right order. */

import type { HostLoop, LoopStatus } from '@n3x/core/loop/host-loop';
import type { StateCodec } from '@n3x/core/machine/state-codec';
import type { CommandOutcome } from '@n3x/core/ports/client';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import type { NodeId } from '@n3x/core/raft/types';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import type { ObservedHost, WorldObserver } from '../world/observer.ts';
import { AccessChecker } from './access.ts';
import { ActivityChecker } from './activities.ts';
import { AddressChecker } from './addresses.ts';
import { AgentChecker } from './agents.ts';
import { CollectionChecker } from './collections.ts';
import { CommittedLog } from './committed-log.ts';
import { ConfigurationChangeChecker } from './configuration-changes.ts';
import { DivergenceChecker } from './divergence.ts';
import { DurablePromiseChecker } from './durable-promises.ts';
import { ElectionSafetyChecker } from './election-safety.ts';
import { LockChecker } from './locks.ts';
import { LogMatchingChecker } from './log-matching.ts';
import { LogViews } from './log-views.ts';
import { MovedVmChecker } from './moved-vms.ts';
import { ProtectedVmChecker } from './protected-vms.ts';
import { QuorumChecker } from './quorums.ts';
import { type AppliedListener, ReferenceMachine } from './reference-machine.ts';
import { RefusalChecker } from './refusals.ts';
import { SetChecker } from './sets.ts';
import { SourceChecker } from './sources.ts';
import { UpkeepChecker } from './upkeep.ts';

/** The loop and the status of a host at the last check. A host that has made no progress since is not checked again. */
interface LastChecked {
  readonly loop: HostLoop;
  readonly status: LoopStatus;
}

/** All checks that run at every step. */
export class SafetyCheckers implements WorldObserver {
  readonly views = new LogViews();
  readonly elections = new ElectionSafetyChecker();
  /** Checks that holders of locks agree with the log. */
  readonly locks = new LockChecker();
  /** Checks the assignment of addresses. */
  readonly addresses = new AddressChecker();
  /** Checks the updates of sets of VMs. */
  readonly sets = new SetChecker();
  /** Checks the sources that guests are built from. */
  readonly sources = new SourceChecker();
  /** Checks each change against the rights of its sender. */
  readonly access = new AccessChecker();
  /** Checks the proposals of agents. */
  readonly agents = new AgentChecker();
  /** Compares applies with their plans. */
  readonly collections = new CollectionChecker();
  readonly #divergence = new DivergenceChecker();
  readonly #refusals = new RefusalChecker();
  readonly #upkeep = new UpkeepChecker();
  readonly #activities = new ActivityChecker();
  readonly #moved = new MovedVmChecker();
  readonly #protected = new ProtectedVmChecker();
  readonly #logs = new LogMatchingChecker();
  readonly #promises = new DurablePromiseChecker();
  readonly #quorums = new QuorumChecker();
  readonly #configurationChanges = new ConfigurationChangeChecker(this.views);
  readonly #lastChecked = new Map<NodeId, LastChecked>();
  readonly #codec: StateCodec;
  #committed: CommittedLog | undefined;
  #reference: ReferenceMachine | undefined;

  readonly #onApplied: AppliedListener;

  /** `codec` decodes the hosts' writes. `applied` is called with the changes of each committed entry. */
  constructor(codec: StateCodec, applied: AppliedListener = () => undefined) {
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
          if (this.#reference !== undefined) this.#divergence.applied(proposal.proposal.command, this.#reference.state);
          if (this.#reference !== undefined) this.collections.applied(proposal, this.#reference.state);
        }
        this.locks.applied(changes);
        this.addresses.applied(changes);
        this.sets.applied(changes);
        const isRolloutControl = proposal?.proposal.command.type === 'rolloutControl';
        if (this.#reference !== undefined) this.#upkeep.applied(changes, this.#reference.state, isRolloutControl);
        if (this.#reference !== undefined) this.#moved.applied(changes, this.#reference.state);
        if (this.#reference !== undefined) this.#protected.applied(this.#reference.state, proposal);
        if (this.#reference !== undefined) this.#activities.applied(changes, this.#reference.state);
        this.sources.applied(changes);
        this.#onApplied(changes, proposal);
      });
    }
    this.#committed?.started(host);
    this.#quorums.started(host);
    this.#configurationChanges.started(host);
    this.#lastChecked.delete(host.id);
  }

  discarded(host: ObservedHost): void {
    this.views.discarded(host);
    this.#lastChecked.delete(host.id);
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
    this.#divergence.settled(host);
    const before = this.#lastChecked.get(host.id);
    if (before?.loop === loop && isSameProgress(before.status, status)) return;
    this.#lastChecked.set(host.id, { loop, status });
    this.elections.settled(host, status);
    this.#quorums.settled(host, status, this.views.of(host), this.#committed?.lastIndex ?? 0);
    this.#committed?.settled(host, status, this.views.of(host));
    this.#reference?.settled(host, status);
  }
}

function isSameProgress(a: LoopStatus, b: LoopStatus): boolean {
  return a.role === b.role && a.term === b.term && a.commitIndex === b.commitIndex && a.appliedIndex === b.appliedIndex;
}
