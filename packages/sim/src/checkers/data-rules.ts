/** Combines the checkers of snapshots and replicas. */

import { NONE } from '@n3x/core/base/none';
import type { ObjectChange } from '@n3x/core/model/object';
import type { WorldObserver } from '../world/observer.ts';
import { CloneChecker } from './clones.ts';
import { DataHistory } from './data-history.ts';
import { whyDataNotSettled } from './data-settled.ts';
import { FailoverTimeChecker } from './failover-time.ts';
import { FailoverChecker } from './failovers.ts';
import { PoolChecker } from './pools.ts';
import type { AppliedProposal } from './reference-machine.ts';
import { ReplicaChecker } from './replicas.ts';
import { type DataWorld, SnapshotChecker } from './snapshots.ts';

/** All rules about snapshots and replicas. */
export class DataCheckers {
  readonly failovers = new FailoverTimeChecker();
  readonly #view: DataWorld;
  readonly #snapshots: SnapshotChecker;
  readonly #replicas: ReplicaChecker;
  readonly #failovers: FailoverChecker;
  readonly #pools: PoolChecker;
  readonly #clones: CloneChecker;
  /** The ids of the hosts that have asked to leave, and that nobody has removed by `hostRemove` since. */
  readonly #leavers = new Set<number>();

  /** Without `isLeaseTrusted`, clocks are so wrong that a VM may outlive its lease. */
  constructor(view: Pick<DataWorld, 'state' | 'hosts'>, nowMs: () => number, isLeaseTrusted: boolean) {
    this.#view = { ...view, history: new DataHistory(nowMs), hasLeft: (hostId) => this.#leavers.has(hostId) };
    this.#snapshots = new SnapshotChecker(this.#view);
    this.#failovers = new FailoverChecker(this.#view.history, isLeaseTrusted);
    this.#clones = new CloneChecker(this.#view);
    this.#pools = new PoolChecker(this.#view);
    this.#replicas = new ReplicaChecker(this.#view, this.#failovers);
  }

  /** The observers of these rules, in the order in which they must see each event. */
  get observers(): readonly WorldObserver[] {
    return [this.#snapshots, this.#replicas, this.#failovers, this.#clones, this.#view.history];
  }

  /** How often the run has reached each situation that the rules check. */
  get counts(): Readonly<Record<string, number>> {
    return {
      ...this.#snapshots.counts,
      ...this.#replicas.counts,
      ...this.#failovers.counts,
      ...this.#pools.counts,
      ...this.#clones.counts,
    };
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const state = this.#view.state();
    if (state === undefined) return;
    const proposal = applied?.result.ok === true ? applied.proposal : undefined;
    const command = proposal?.command;
    if (command?.type === 'hostLeave') this.#leavers.add(state.hostByName(command.name)?.id ?? NONE);
    if (command?.type === 'hostRemove') this.#leavers.delete(state.hostByName(command.name)?.id ?? NONE);
    this.#snapshots.applied(state, changes, command);
    this.#replicas.applied(state, changes, proposal);
    this.#clones.applied(state, changes, command);
    this.#pools.applied(state, changes, proposal);
    if (applied?.result.ok === false) this.#replicas.refused(state, applied.proposal);
  }

  /** The first reason why snapshots and replicas have not settled. Undefined when they have. */
  whyNotSettled(): string | undefined {
    const state = this.#view.state();
    return state && whyDataNotSettled(state, this.#view);
  }
}
