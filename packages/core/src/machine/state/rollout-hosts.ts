/**
 * An index of one rollout's hosts. Every host applies each step of a rollout, so a step must not scan the records of
 * all hosts.
 */
import { isTaken, type RolloutHost, type RolloutStep } from '../../model/rollout/rollout-host.ts';

/** Whether the host is out of service, has failed or rolled back, is unhealthy (`ill`), or has VMs to wait for. */
function mayHoldUp(record: RolloutHost): boolean {
  return (
    isTaken(record) ||
    record.step === 'returned' ||
    record.step === 'failed' ||
    record.ill === true ||
    record.vms !== undefined
  );
}

/** The records of one rollout's hosts. */
export class RolloutHosts {
  readonly #byId = new Map<number, RolloutHost>();
  readonly #holdingUp = new Set<RolloutHost>();
  readonly #counts: Partial<Record<RolloutStep, number>> = {};

  get size(): number {
    return this.#byId.size;
  }

  get(hostId: number): RolloutHost | undefined {
    return this.#byId.get(hostId);
  }

  /** Number of hosts with this step. */
  count(step: RolloutStep): number {
    return this.#counts[step] ?? 0;
  }

  /**
   * The hosts that can hold up the rollout, sorted by id: those that are out of service, have failed or list VMs to
   * wait for.
   */
  holdingUp(): RolloutHost[] {
    return [...this.#holdingUp].sort((a, b) => a.hostId - b.hostId);
  }

  put(record: RolloutHost): void {
    this.#unindex(record.hostId);
    this.#byId.set(record.hostId, record);
    this.#counts[record.step] = this.count(record.step) + 1;
    if (mayHoldUp(record)) this.#holdingUp.add(record);
  }

  delete(hostId: number): void {
    this.#unindex(hostId);
    this.#byId.delete(hostId);
  }

  #unindex(hostId: number): void {
    const before = this.#byId.get(hostId);
    if (before === undefined) return;
    this.#counts[before.step] = this.count(before.step) - 1;
    this.#holdingUp.delete(before);
  }
}
