/** A host with the cluster's state, a model driver and its memory, for tests of the reconciler. */

import type { LeaseState } from '../../lease/host-lease.ts';
import { SampleCluster } from '../../machine/sample.ts';
import type { SourceRefs } from '../../model/cluster/sources.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { DriverAction } from '../../ports/driver.ts';
import { Backoff } from './backoff.ts';
import { ModelDriver } from './model-driver.test-data.ts';
import { OrderWaits } from './order-waits.ts';
import type { Reconciliation } from './pass.ts';
import { reconcile } from './reconcile.ts';

export class Host {
  readonly cluster = new SampleCluster();
  readonly driver = new ModelDriver();
  backoff = new Backoff();
  readonly inFlight = new Map<string, DriverAction>();
  /** The starts and stops that wait because of the start order. */
  readonly order = new OrderWaits();
  freezeWaits = new Map<string, number>();
  /** The actions that were carried out, each as its type and the name of its VM. */
  readonly log: string[] = [];
  /** Its `nix.nixpkgs` and `nix.microvm`. */
  configured: SourceRefs | undefined;
  nowMs = 1_000_000;
  /** How far the wall clock is ahead of the other clocks. */
  aheadMs = 5e11;
  lease: LeaseState = { nowMs: 0, untilMs: 1, problem: null };

  vm(name = 'web'): Vm {
    const vm = this.cluster.state.vm(name);
    if (vm === undefined) throw new Error(`${name} is missing`);
    return vm;
  }

  /** Creates a VM and assigns it to this host. */
  run(name = 'web', changes: Parameters<SampleCluster['create']>[1] = {}): void {
    this.cluster.create(name, changes);
    const result = this.cluster.assign(name);
    if (!result.ok) throw new Error(result.error.message);
  }

  /** Reconciles without acting. */
  look(isAlone = false): Reconciliation {
    const { state } = this.cluster;
    const observed = this.driver.observe();
    this.backoff.observed(observed, this.nowMs);
    const { backoff, inFlight, nowMs, lease } = this;
    const volumes = { observed: new Map(), copies: new Map(), failure: () => undefined };
    const clocks = { nowMs, bootMs: nowMs, wallMs: nowMs + this.aheadMs, isAlone };
    const host = { hostId: 1, configured: this.configured, freezeWaits: this.freezeWaits, ...this.order };
    const result = reconcile({
      state,
      ...host,
      observed,
      inFlight,
      backoff,
      volumes,
      networks: new Map(),
      ...clocks,
      lease,
    });
    this.order.remember(result, state, 1, observed);
    this.freezeWaits = new Map(result.freezeWaits);
    return result;
  }

  /**
   * One round: carries out the actions immediately and applies the reports. Returns whether there was anything to do.
   */
  round(): boolean {
    const { actions, reports, removed } = this.look();
    if (reports.length > 0) this.cluster.apply({ type: 'vmReport', hostId: 1, reports: [...reports] });
    for (const command of removed) this.cluster.apply(command);
    for (const action of actions) {
      const name = 'vm' in action ? action.vm.name : action.name;
      this.log.push(`${action.type} ${name}`);
      this.backoff.ended(action, this.driver.perform(action, this.nowMs), this.nowMs);
    }
    return actions.length + reports.length + removed.length > 0;
  }

  /** Runs rounds until there is nothing left to do. Returns the actions. */
  settle(): string[] {
    this.log.length = 0;
    for (let i = 0; i < 50; i++) if (!this.round()) return [...this.log];
    throw new Error(`no rest: ${this.log.slice(-6).join(', ')}`);
  }
}
