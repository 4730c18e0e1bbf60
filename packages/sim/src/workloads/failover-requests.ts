/**
 * Simulates users who ask to fail a VM over to one of its replicas, often at a bad moment: while the VM may still run,
 * with an older replica, without accepting the loss of data, or long after they have looked at the cluster.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { lineOf } from '@n3x/core/model/volume/volume';
import type { PickRandom } from './asker.ts';

/** Maximum number of turns (calls of `next`) for which a user holds a request back. */
const HELD_TURNS = 50;

function hasLostHost(state: ClusterState, vm: Vm): boolean {
  return state.host(vmVolumes(vm)[0]?.place?.hostId)?.reachable !== true;
}

/** Draws the requests of these users. */
export class FailoverRequests {
  readonly #random: Random;
  /** Requests that were decided and not yet sent, by the turn in which they are sent. */
  readonly #held = new Map<number, Command>();
  readonly #stopsVmFirst: boolean;
  #turn = 0;

  /** With `stopsVmFirst`, the users stop a VM first, even if its host is unreachable. */
  constructor(random: Random, stopsVmFirst = false) {
    this.#random = random;
    this.#stopsVmFirst = stopsVmFirst;
  }

  /** The requests of the next turn. They concern only `vms`. */
  next(state: ClusterState, vms: readonly Vm[], pick: PickRandom): Command[] {
    const turn = ++this.#turn;
    const due = this.#held.get(turn);
    this.#held.delete(turn);
    const vm = pick(this.#random.below(8) === 0 ? vms : vms.filter((one) => hasLostHost(state, one)));
    const command = vm && this.#request(state, vm, pick);
    const isHeld = command !== undefined && this.#random.below(4) === 0;
    if (isHeld) this.#held.set(turn + 1 + this.#random.below(HELD_TURNS), command);
    return [due, isHeld ? undefined : command].filter((one) => one !== undefined);
  }

  /**
   * Draws a failover request. It names any snapshot that was made as a replica of the VM, even if no other host holds
   * that snapshot.
   */
  #request(state: ClusterState, vm: Vm, pick: PickRandom): Command | undefined {
    if (this.#stopsVmFirst && vm.power === 'running') return { type: 'vmSetPower', name: vm.name, power: 'stopped' };
    // A volume's line is its identity across restores and failovers.
    const lines = vmVolumes(vm).map(lineOf);
    const replicas = [...state.table('snapshot').all()].filter(
      ({ purpose, parts }) => purpose === 'replica' && parts.some(({ line }) => lines.includes(line)),
    );
    const snapshot = pick(replicas)?.id;
    if (snapshot === undefined) return undefined;
    const host = this.#random.below(4) === 0 ? pick([...state.hosts()])?.name : undefined;
    const acceptsLoss = this.#random.below(4) < (vm.spec.maxLossSeconds === undefined ? 3 : 1);
    return {
      type: 'vmUseReplica',
      name: vm.name,
      snapshot,
      ...(host === undefined ? {} : { host }),
      ...(acceptsLoss ? { acceptLoss: true } : {}),
    };
  }
}
