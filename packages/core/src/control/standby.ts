/**
 * The leader's controller of standby hosts. It passes over all VMs in small steps, and only after a VM or a host has
 * changed. Its work per second is bounded, however many VMs, hosts and writes there are.
 */
import { STANDBY_BATCH, type StandbyChoice } from '../machine/standby/commands.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { chooseStandbyHosts } from '../scheduler/standby-hosts.ts';
import type { Decision, LeaderView } from './decision.ts';

const KEY = 'standbyChoose';
/** Time in ms between two steps. */
const STEP_MS = 100;
/** A step ends after it has examined this many VMs and hosts. */
const EXAMINED_PER_STEP = 500;

/** The controller. It remembers only how far its pass has come. */
export class StandbyControl {
  /** Name of the next VM of the pass; undefined between passes. */
  #nextVmName: string | undefined;
  /** The versions of the VM and host tables when the last pass began. Empty to force another pass. */
  #seenVersions = '';
  #lastStepMs = Number.NEGATIVE_INFINITY;

  /** Whether a pass is in progress. */
  get isBusy(): boolean {
    return this.#nextVmName !== undefined;
  }

  /** Call this when this host stops being leader. */
  clear(): void {
    this.#nextVmName = undefined;
    this.#seenVersions = '';
  }

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, { inFlight }: Pick<LeaderView, 'inFlight'>): Decision[] {
    if (nowMs - this.#lastStepMs < STEP_MS || inFlight.has(KEY)) return [];
    this.#lastStepMs = nowMs;
    if (this.#nextVmName === undefined) {
      const versions = `${state.table('vm').version} ${state.hostsVersion}`;
      if (versions === this.#seenVersions) return [];
      this.#seenVersions = versions;
    }
    const choices = this.#step(state);
    if (choices.length === 0) return [];
    // Force another pass, because the command may get lost.
    this.#seenVersions = '';
    return [{ type: 'command', key: KEY, command: { type: 'standbyChoose', choices } }];
  }

  #step(state: ClusterState): StandbyChoice[] {
    const choices: StandbyChoice[] = [];
    let examined = 0;
    for (const vm of state.vms(this.#nextVmName)) {
      const { name, uid, standbyHosts = [] } = vm;
      if (examined >= EXAMINED_PER_STEP || choices.length >= STANDBY_BATCH) {
        this.#nextVmName = name;
        return choices;
      }
      const chosen = chooseStandbyHosts(state, vm);
      examined += chosen?.looks ?? 1;
      if (chosen === undefined || chosen.hostIds.join() === standbyHosts.map(({ hostId }) => hostId).join()) continue;
      choices.push({ name, uid, hostIds: [...chosen.hostIds] });
    }
    this.#nextVmName = undefined;
    return choices;
  }
}
