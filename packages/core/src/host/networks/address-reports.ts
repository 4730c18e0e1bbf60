/**
 * Reports the IP addresses that guests use on bridges. A guest can change its address at will, so the reports about
 * each VM back off.
 */
import { type BackoffLimits, backoffDelay } from '../../base/backoff.ts';
import { isValidGuestAddress } from '../../machine/network/bridged.ts';
import type { NetworkCommand } from '../../machine/network/commands.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { SeenAddress } from '../../model/network/vm-address.ts';
import { runningLinksOf } from '../../model/vm/running-links.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedNetwork } from '../../ports/networks.ts';
import { connectedInterfaces } from './connected.ts';

/**
 * The minimum and maximum back-off in ms between two reports about one VM. It is reset once no report has followed for
 * the maximum pause.
 */
const PAUSE: BackoffLimits = [5_000, 900_000];

type Observed = ReadonlyMap<string, ObservedNetwork>;

/**
 * Returns the addresses to record for a VM: `leased` comes from DHCP answers, `claimed` from the guest's ARP packets. A
 * known address stays until packets contradict it, because a guest may be silent for days.
 */
function seenAddressesOf(state: ClusterState, vm: Vm, observed: Observed): SeenAddress[] {
  const isGuestAddress = (address: string | undefined) => address !== undefined && isValidGuestAddress(state, address);
  return connectedInterfaces(state, vm).flatMap(({ given: { position, network }, tap }) => {
    const known = vm.seenAddresses?.find((one) => one.position === position);
    const found = observed.get(network)?.sightings?.find((one) => one.tap === tap);
    const leased = [found?.leased, known?.leased].find(isGuestAddress);
    const observedClaims = found?.claimed.filter(isGuestAddress) ?? [];
    // Keep the recorded ARP address while the guest is silent and its DHCP address is unchanged.
    const claims: readonly (string | undefined)[] =
      observedClaims.length === 0 && leased === known?.leased
        ? [known?.claimed].filter(isGuestAddress)
        : observedClaims;
    // Record an ARP address only if the guest does not use its DHCP address. Of several, prefer the recorded one.
    const claimed = claims.includes(leased) ? undefined : (claims.find((one) => one === known?.claimed) ?? claims[0]);
    if (leased === undefined && claimed === undefined) return [];
    return { position, network, ...(leased && { leased }), ...(claimed && { claimed }) };
  });
}

/** Decides which address reports one host sends, and when. */
export class AddressReports {
  /** By uid of the VM: how many reports were sent in a row, and the earliest time of the next. */
  readonly #sent = new Map<string, { readonly count: number; readonly nextMs: number }>();
  /** Whether the state already had all observed addresses at the last call of `due`. */
  isSettled = true;

  /** The reports to propose now. */
  due(state: ClusterState, hostId: number, observed: Observed, nowMs: number): NetworkCommand<'vmAddressesSeen'>[] {
    for (const [uid, { nextMs }] of this.#sent) if (nowMs > nextMs + PAUSE[1]) this.#sent.delete(uid);
    this.isSettled = true;
    if (![...observed.values()].some(({ sightings }) => sightings !== undefined)) return [];
    return [...state.vmsOnHost(hostId)].flatMap((vm) => {
      const { name, uid, assignment, status, seenAddresses = [] } = vm;
      // The positions in a report are those of the new interfaces, which the guest must have first.
      if (assignment === null || status.pid === undefined || runningLinksOf(vm) !== undefined) return [];
      const seen = seenAddressesOf(state, vm, observed);
      if (same(seen, seenAddresses)) return [];
      this.isSettled = false;
      const { count = 0, nextMs = nowMs } = this.#sent.get(uid) ?? {};
      if (nowMs < nextMs) return [];
      this.#sent.set(uid, { count: count + 1, nextMs: nowMs + backoffDelay(count + 1, PAUSE) });
      return { type: 'vmAddressesSeen', hostId, name, uid, epoch: assignment.epoch, seen };
    });
  }
}
