/** Checks that a guest gets what it needs of a host. It inspects the simulated machines, whatever their daemons believe. */
import type { ObjectChange } from '@n3x/core/model/object';
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { needyNumber, type SimulatedNeeds } from '../world/simulated-needs.ts';
import { VPN_PREFIX } from '../world/simulated-vpn.ts';

export const NEEDS_MET = rule('needs-met', {
  summary: 'a guest leaves its origin only for a host that has its credentials, and is connected there',
  promise:
    'A host other than its origin starts a guest only if it has its credentials, and only after it has made the cable for its tap.',
  broken:
    'A guest started where it crashes, or has no network. Look at what that host has reported to lack, and at its start.',
  shows: ['entries', 'applies'],
});

export const VPN_KEPT = rule('vpn-kept', {
  summary: "guests' traffic never leaves a VPN that it has used",
  promise:
    "A host that has sent guests' traffic to another through a VPN never sends it to that host's public address, also not while the VPN is down or after a restart.",
  broken: "Guests' traffic crossed the internet in clear. Look at the paths that both hosts have reported last.",
  shows: ['entries', 'applies'],
});

export class NeedsChecker implements WorldObserver {
  readonly counts = { startsAway: 0, refusingHosts: 0, waysBack: 0, vpnPaths: 0 };
  /** Each is a host's id and the id of a peer that it has reached through the VPN. */
  readonly #onVpn = new Set<string>();
  readonly #machineOf: (hostId: number) => SimulatedNeeds;

  constructor(machineOf: (hostId: number) => SimulatedNeeds) {
    this.#machineOf = machineOf;
  }

  applied(changes: readonly ObjectChange[]): void {
    for (const { object: after } of changes) {
      if (after?.kind === 'host' && after.unmetNeeds !== undefined) this.counts.refusingHosts++;
      if (after?.kind === 'vm' && after.failedOn !== undefined && after.wayBack !== undefined) this.counts.waysBack++;
    }
  }

  /** A host has told its driver to which addresses its VXLANs lead. */
  connecting(host: ObservedHost, peers: readonly string[]): void {
    for (const address of peers) {
      const pair = `${host.id} ${address.split('.').at(-1)}`;
      if (address.startsWith(VPN_PREFIX)) this.#onVpn.add(pair);
      else if (this.#onVpn.has(pair)) throw new Violation(VPN_KEPT, `${host.name} sends to ${address}, past the VPN`);
    }
    this.counts.vpnPaths = this.#onVpn.size;
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'start') return;
    const { name } = action.vm;
    const number = needyNumber(name);
    const setup = host.loop?.state.vm(name)?.setup;
    if (number === undefined || setup === undefined || setup.hostId === host.id) return;
    this.counts.startsAway++;
    const machine = this.#machineOf(host.id);
    if (!machine.hasCredential(number))
      throw new Violation(NEEDS_MET, `${host.name} starts ${name} without its credential`);
    if (setup.attachments.length > 0 && machine.cableOf(number)?.hasGuest !== true)
      throw new Violation(NEEDS_MET, `${host.name} starts ${name} without a cable for its tap`);
  }
}
