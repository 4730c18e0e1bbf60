/**
 * Checks that no two VMs share an address or a port of the virtual IP, that a released address is held, and that the
 * log takes DHCP leases only from the router. It tracks which VM the log gives each address to, and when in true time
 * (the simulator's time, not a host's clock). It never uses the code that it checks.
 */
import type { ObjectChange } from '@n3x/core/model/object';
import type { Vm } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { dhcpAddressFor } from '../world/simulated-lan.ts';

export const ADDRESS_ONCE = rule('S4 address-once', {
  summary: 'no two VMs have the same address',
  promise:
    'The entry that assigns an address also reserves it. Entries take effect in log order, so no two VMs get the same address.',
  broken:
    'Two VMs have the same address. Look at the two entries that assigned it, and at why the second one did not see that it was in use.',
  shows: ['applies'],
});

export const ADDRESS_HOLD = rule('S4 address-hold', {
  summary: 'a released address is held for the time that its network sets before another VM gets it',
  promise:
    'A released address stays unused for the time that its network sets, so that traffic for the old VM never reaches another one.',
  broken:
    'The address was assigned again too early. Look at the entry that released it, at the entry that ended its hold, and at the clock of the host that proposed that.',
  shows: ['applies'],
});

export const PORT_ONCE = rule('S4 cluster-port-once', {
  summary: 'no two VMs have the same port of the virtual IP, except in one set',
  promise: 'A port of the virtual IP belongs to one VM, until that VM is gone.',
  broken: 'Two VMs have the same port. Look at the entry that gave it to the second, and at the state of the first.',
  shows: ['applies'],
});

export const LEASE_TRUE = rule('lease-of-router', {
  summary: 'the log takes a lease only from the router, never from a guest',
  promise: 'The leased address of a VM comes from the router, and never from the word of its guest.',
  broken: 'The state has a lease that the router did not give. Look at the last report of addresses from its host.',
  shows: ['applies'],
});

/** Known facts about one address. */
interface AddressRecord {
  /** Uid of the VM that has it. Undefined when no VM does. */
  user: string | undefined;
  /** The name of the VM that has it, or that had it last. */
  vm: string;
  /** True time in ms of its last release. */
  releasedAtMs: number;
}

/** Checks the assignment of addresses. */
export class AddressChecker {
  readonly #addresses = new Map<string, AddressRecord>();
  /** Addresses of each VM, by name. */
  readonly #vms = new Map<string, { readonly uid: string; readonly addresses: readonly string[] }>();
  /**
   * The ports of the virtual IP, by VM name. `holder` is the set's uid for a member of a set, or else the VM's name.
   */
  readonly #ports = new Map<string, { readonly holder: string; readonly ports: ReadonlySet<string> }>();
  #holdMs = 0;
  #now: () => number = () => 0;
  #assignedCount = 0;
  #reassignedCount = 0;

  /** Number of assigned addresses, and how many of them had an earlier user. */
  get counts(): { readonly addressGrants: number; readonly addressesGivenAgain: number } {
    return { addressGrants: this.#assignedCount, addressesGivenAgain: this.#reassignedCount };
  }

  /** `holdMs` is the time for which a released address is held. `now` returns true time in ms. */
  expect(holdMs: number, now: () => number): void {
    this.#holdMs = holdMs;
    this.#now = now;
  }

  /** An entry was applied for the first time on any host. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { kind, name, object } of changes) {
      if (kind === 'vm') this.#checkVm(name, object?.kind === 'vm' ? object : undefined);
    }
  }

  #checkPorts(name: string, vm: Vm | undefined): void {
    this.#ports.delete(name);
    if (vm?.spec.source.kind !== 'inline') return;
    const own = { holder: vm.memberOf?.uid ?? name, ports: new Set<string>() };
    for (const { protocol, clusterPort } of vm.spec.source.forwards) {
      if (clusterPort === undefined) continue;
      const port = `${clusterPort}/${protocol}`;
      for (const [other, { holder, ports }] of this.#ports) {
        // Only the VMs of one set may share a port, and no VM may list a port twice.
        if (ports.has(port) && (holder !== own.holder || other === name))
          throw new Violation(PORT_ONCE, `${name} gets port ${port}, but ${other} has it`);
      }
      own.ports.add(port);
      this.#ports.set(name, own);
    }
  }

  #checkVm(name: string, vm: Vm | undefined): void {
    this.#checkPorts(name, vm);
    // Check leases only once `expect` has set a hold time. A simulated copy of a real cluster has leases from a real
    // router.
    for (const { position, leased } of (this.#holdMs > 0 && vm?.seenAddresses) || []) {
      if (leased === undefined || leased === dhcpAddressFor(vm?.allocation.macs[position] ?? '')) continue;
      throw new Violation(LEASE_TRUE, `${name} has the lease ${leased}, which the router has not given to it`);
    }
    const before = this.#vms.get(name);
    const addresses = [
      ...(vm?.allocation.addresses ?? []).flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((ip) => ip?.address ?? [])),
      // The addresses that a VM has given up stay reserved while its guest may still use them.
      ...(vm?.formerAddresses ?? []).map(({ address }) => address),
    ];
    if (before?.uid === vm?.uid && before?.addresses.join() === addresses.join()) return;
    for (const address of before?.addresses ?? []) {
      if (before?.uid === vm?.uid && addresses.includes(address)) continue;
      this.#addresses.set(address, { user: undefined, vm: name, releasedAtMs: this.#now() });
    }
    if (vm === undefined) this.#vms.delete(name);
    else this.#vms.set(name, { uid: vm.uid, addresses });
    for (const address of addresses) if (vm !== undefined) this.#checkAssigned(address, vm);
  }

  #checkAssigned(address: string, { name, uid }: Vm): void {
    const record = this.#addresses.get(address);
    if (record?.user === uid) return;
    if (record?.user !== undefined) {
      throw new Violation(ADDRESS_ONCE, `${address} is assigned to ${name}, but ${record.vm} has it`);
    }
    const heldMs = record === undefined ? Number.POSITIVE_INFINITY : this.#now() - record.releasedAtMs;
    if (heldMs < this.#holdMs) {
      const held = `${Math.round(heldMs)} of ${this.#holdMs} ms after ${record?.vm} had it`;
      throw new Violation(ADDRESS_HOLD, `${address} is given to ${name} ${held}`);
    }
    this.#assignedCount++;
    if (record !== undefined) this.#reassignedCount++;
    this.#addresses.set(address, { user: uid, vm: name, releasedAtMs: 0 });
  }
}
