/**
 * Checks that a guest gets exactly the connections that the rules of its network allow, and that no two guests run with
 * the same address. A host has a few seconds to apply a change, or to restore lost links and tables. The checker
 * evaluates the rules with its own code.
 */
import type { LoopStatus } from '@n3x/core/loop/host-loop';
import { inForce } from '@n3x/core/machine/in-force';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { NetworkSpec } from '@n3x/core/model/network/network';
import type { GuestSelector } from '@n3x/core/model/network/network-rule';
import { asRunning } from '@n3x/core/model/vm/running-links';
import type { Vm } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const GUEST_REACH = rule('guest-reach', {
  summary: 'within 6 s, a guest gets exactly the connections that the rules of its network allow',
  promise:
    'A guest gets exactly the connections that the rules of its network allow. A host with a quorum follows a change, or repairs lost links and tables, within 6 s.',
  broken:
    'A guest was cut off or unprotected for too long. Look at the last change of the network that its host applied.',
  shows: ['entries', 'applies'],
});

export const GUEST_ADDRESS = rule('guest-address', {
  summary: 'no two guests run with the same address',
  promise: 'No two guests run with the same address at the same time.',
  broken:
    'A guest started with an address that another one still used. Look at when the cluster released that address.',
  shows: ['entries', 'applies'],
});

/** Time in ms for which a host with a running daemon and a quorum may enforce wrong rules. */
const WRONG_RULES_MAX_MS = 6_000;
const CHECK_INTERVAL_MS = 250;
export const TRIED_PORTS = [80, 5432] as const;

/** One interface of a running guest. */
interface Guest {
  readonly name: string;
  readonly uid: string;
  readonly network: string;
  readonly address: string;
}

interface Machine {
  guests: Guest[];
  lookedAtMs: number;
  /** For how long each wrongly allowed or blocked connection has been seen, in ms, by its description. */
  wrong: Map<string, number>;
}

function matchesSelector({ vm, project, labels = {} }: GuestSelector, { name, spec }: Vm): boolean {
  for (const key of Object.keys(labels)) if (spec.labels[key] !== labels[key]) return false;
  return (vm ?? name) === name && (project ?? projectOf(name)) === projectOf(name);
}

function isAllowed({ rules, open }: NetworkSpec, from: Vm, to: Vm, port: number): boolean {
  if (rules === undefined || open === true) return true;
  return rules
    .filter((rule) => rule.outside === undefined && matchesSelector(rule.from, from) && matchesSelector(rule.to, to))
    .some(({ ports }) => ports?.some((one) => one.protocol === 'tcp' && one.first <= port && port <= one.last) ?? true);
}

/** Describes each connection to `guest` that the host allows or blocks contrary to its own copy of the state. */
function* wrongConnections(host: ObservedHost, state: ClusterState, guest: Guest): Generator<string> {
  const to = state.vm(guest.name);
  const network = state.table('network').get(guest.network);
  if (to?.uid !== guest.uid || to.assignment?.hostId !== host.id || network === undefined) return;
  // Before format 9, an update takes an address from a guest that has not restarted yet.
  if (!inForce(state, 9) && !to.allocation.addresses?.some(({ ipv4 }) => ipv4?.address === guest.address)) return;
  for (const from of state.vms()) {
    const address = asRunning(from).allocation.addresses?.find((one) => one.network === guest.network)?.ipv4?.address;
    if (address === undefined || from === to) continue;
    for (const port of TRIED_PORTS) {
      const reaches = host.networks.admits(address, guest.address, port);
      if (reaches === isAllowed(network.spec, from, to, port)) continue;
      const what = `${from.name} ${reaches ? 'reaches' : 'is cut off from'} port ${port} of ${to.name} on ${host.name}`;
      yield `${what}, against generation ${network.generation} of network ${network.name}`;
    }
  }
}

/** Watches the guests on networks that n3x connects. */
export class GuestReachChecker implements WorldObserver {
  readonly #machines = new Map<ObservedHost, Machine>();
  readonly #nowMs: () => number;
  readonly #trustsLeases: boolean;

  /** Without `trustsLeases`, clocks are so wrong that a VM may run twice, so duplicate addresses are not checked. */
  constructor(nowMs: () => number, trustsLeases: boolean) {
    this.#nowMs = nowMs;
    this.#trustsLeases = trustsLeases;
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const { name, uid, allocation } = course.vm;
    for (const { network, ipv4, mtu } of allocation.addresses ?? []) {
      // Only an address on a VXLAN or VLAN has an `mtu`.
      if (ipv4 === undefined || mtu === undefined) continue;
      const { address } = ipv4;
      for (const [other, { guests }] of this.#trustsLeases ? this.#machines : []) {
        const sameAddressGuest = guests.find((guest) => guest.address === address);
        if (sameAddressGuest === undefined) continue;
        throw new Violation(
          GUEST_ADDRESS,
          `${name} on ${host.name} and ${sameAddressGuest.name} on ${other.name} both answer for ${address}`,
        );
      }
      const machine: Machine = this.#machines.get(host) ?? { guests: [], lookedAtMs: 0, wrong: new Map() };
      machine.guests.push({ name, uid, network, address });
      this.#machines.set(host, machine);
    }
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (isFrozen) this.vm(host, uid, false);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    const machine = this.#machines.get(host);
    if (!runs && machine !== undefined) machine.guests = machine.guests.filter((guest) => guest.uid !== uid);
  }

  stopped(host: ObservedHost): void {
    this.#machines.get(host)?.wrong.clear();
  }

  discarded(host: ObservedHost): void {
    this.#machines.delete(host);
  }

  settled(host: ObservedHost, { hasQuorum }: LoopStatus): void {
    const machine = this.#machines.get(host);
    const state = machine && host.loop?.state;
    if (machine === undefined || state === undefined) return;
    if (!hasQuorum) machine.wrong.clear();
    if (!hasQuorum || this.#nowMs() < machine.lookedAtMs + CHECK_INTERVAL_MS) return;
    this.#checkConnections(host, machine, state);
  }

  #checkConnections(host: ObservedHost, machine: Machine, state: ClusterState): void {
    machine.lookedAtMs = this.#nowMs();
    // Measure the duration in checks instead of by the clock, because a frozen daemon cannot repair anything.
    const faults = machine.guests.flatMap((guest) => [...wrongConnections(host, state, guest)]);
    machine.wrong = new Map(faults.map((fault) => [fault, (machine.wrong.get(fault) ?? 0) + CHECK_INTERVAL_MS]));
    for (const [fault, ms] of machine.wrong) {
      if (ms > WRONG_RULES_MAX_MS)
        throw new Violation(GUEST_REACH, `for over ${WRONG_RULES_MAX_MS / 1000} s, ${fault}`);
    }
  }
}
