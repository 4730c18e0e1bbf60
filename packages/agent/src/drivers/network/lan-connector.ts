/**
 * Connects guests to LANs, and announces their MACs to the switches. A LAN is a network on a bridge that the host has
 * without n3x.
 */
import { describeError } from '@n3x/core/base/errors';
import type { BlockedNetwork } from '@n3x/core/model/network/bridge';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { GuestLink, HostLan } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { filtersVlans, nativeVlan, readPortVlans, vlanProblem } from './bridge-vlans.ts';
import { type Announcement, announce, bridgeOf, portCommands, unconnectedGuests } from './lan-links.ts';
import { type FoundLinks, isTap, type Link, type LinkOwner } from './links.ts';
import { batch } from './programs.ts';
import { isTagged, masterOf, switchCommands, tapMembership, vethMemberships, vlanCommands } from './vlan-switch.ts';

/** Maximum number of concurrent announcements. Each needs a port of a bridge, and a process. */
const MAX_PARALLEL_ANNOUNCEMENTS = 64;

/** What the connector needs from the network driver. */
export interface ConnectorOptions {
  readonly exec: Exec;
  /** The identity under which this n3xd creates links. */
  readonly maker: LinkOwner;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Runs commands of `ip` or `bridge` for taps, which may be gone by then. Never rejects. */
  readonly changeTaps: (commands: readonly string[], program: 'ip' | 'bridge') => Promise<void>;
}

/**
 * A network whose VLANs do not get through. With `isPartial`, only some VLANs of a trunk are blocked. A router VM must
 * then still start, to serve the others.
 */
type Blocked = BlockedNetwork & { readonly isPartial?: boolean };

/** Returns one announcement for each VLAN of a guest, because switches learn a MAC separately for each VLAN. */
function announcementsOf(lan: HostLan, bridge: Link, { mac }: GuestLink): Announcement[] {
  if (!isTagged(lan)) return [{ bridge, mac }];
  const { untagged, tagged } = tapMembership(lan);
  return [untagged ?? [], tagged].flat().map((vlan) => ({ bridge, mac, vlan }));
}

/** Connects the LANs of one host. */
export class LanConnector {
  readonly #options: ConnectorOptions;
  /** The taps on trunks whose guests were still on another host at the last call. */
  #incomingTaps: ReadonlySet<string> = new Set();

  constructor(options: ConnectorOptions) {
    this.#options = options;
  }

  /**
   * Connects all guests that are not connected yet, and adds the problems of single networks to `problems`. Returns the
   * networks whose VLANs do not get through.
   */
  async connect(found: FoundLinks, lans: readonly HostLan[], problems: Map<string, string>): Promise<BlockedNetwork[]> {
    const announcements: Announcement[] = [];
    const blocked: Blocked[] = [];
    const taggedLansByBridge = new Map<Link, HostLan[]>();
    for (const lan of lans) {
      const bridge = bridgeOf(found, lan);
      if (typeof bridge === 'string') problems.set(lan.name, bridge);
      else if (isTagged(lan)) taggedLansByBridge.set(bridge, [...(taggedLansByBridge.get(bridge) ?? []), lan]);
      else announcements.push(...(await this.#connectUntagged(found, lan, bridge)));
    }
    for (const [bridge, tagged] of taggedLansByBridge) {
      try {
        blocked.push(...(await this.#connectVlans(found, bridge, tagged, announcements)));
      } catch (error) {
        const why = `it cannot connect VLANs to ${bridge.ifname} (${describeError(error)})`.slice(0, 256);
        const wayOut = 'correct that, or use a kernel with veth and CONFIG_BRIDGE_VLAN_FILTERING';
        blocked.push(...tagged.map(({ name }) => ({ network: name, why, wayOut })));
      }
    }
    for (const { network, why, wayOut, isPartial } of blocked)
      if (!isPartial) problems.set(network, `${why}: ${wayOut}`);
    const onTrunks = lans.flatMap(({ trunk, guests }) => (trunk ? guests : []));
    this.#incomingTaps = new Set(onTrunks.filter(({ isIncoming }) => isIncoming).map(({ tap }) => tap));
    await this.#announce(announcements);
    return blocked.map(({ network, why, wayOut }) => ({ network, why, wayOut }));
  }

  /** Attaches the taps of a network to `bridge`. Returns the announcements to send. */
  async #attachTaps(found: FoundLinks, lan: HostLan, bridge: Link): Promise<Announcement[]> {
    const { maker, changeTaps } = this.#options;
    const unconnected = unconnectedGuests(found, lan, bridge, maker);
    await changeTaps(
      unconnected.flatMap(({ tap }) => portCommands(tap, bridge, maker)),
      'ip',
    );
    // Announce the guests that were just attached. Also those that have just arrived on a trunk by live migration,
    // because QEMU announces them only without a tag.
    return lan.guests
      .filter((guest) => !guest.isIncoming && (unconnected.includes(guest) || this.#incomingTaps.has(guest.tap)))
      .flatMap((guest) => announcementsOf(lan, bridge, guest));
  }

  /**
   * Connects the guests of a LAN without VLAN tags. A bridge that filters without a default PVID puts a new port on no
   * VLAN, so such a tap is put on the native VLAN. A tap keeps any VLANs that the bridge's owner has given it.
   */
  async #connectUntagged(found: FoundLinks, lan: HostLan, bridge: Link): Promise<Announcement[]> {
    const { exec, maker, changeTaps } = this.#options;
    const toAnnounce = await this.#attachTaps(found, lan, bridge);
    const taps = lan.guests.map(({ tap }) => tap).filter((tap) => isTap(found.links.get(tap), maker));
    if (taps.length === 0 || !filtersVlans(bridge) || bridge.linkinfo?.info_data?.vlan_default_pvid !== 0)
      return toAnnounce;
    const vlans = await readPortVlans(exec);
    const vlan = nativeVlan(found, vlans, bridge);
    if (vlan === undefined) return toAnnounce;
    const tapsWithoutVlan = taps.filter((tap) => !vlans.get(tap)?.length);
    await changeTaps(
      tapsWithoutVlan.flatMap((tap) => vlanCommands(tap, [], { untagged: vlan, tagged: [] })),
      'bridge',
    );
    return toAnnounce.map((one) => ({ ...one, vlan }));
  }

  /**
   * Connects the guests of the tagged LANs on one bridge, adds their announcements to the given list, and returns the
   * blocked networks. The taps join a "switch": a bridge of n3xd that filters VLANs, and that a veth links to the
   * host's bridge. Guests get their VLANs even if the host's bridge does not carry them, since they can still reach
   * each other.
   */
  async #connectVlans(
    found: FoundLinks,
    bridge: Link,
    lans: readonly HostLan[],
    toAnnounce: Announcement[],
  ): Promise<Blocked[]> {
    const { exec, maker, changeTaps } = this.#options;
    await batch(exec, ['ip'], switchCommands(found, bridge, maker));
    for (const lan of lans)
      toAnnounce.push(...(await this.#attachTaps(found, lan, { ifname: masterOf(lan), mtu: bridge.mtu })));
    const vlans = await readPortVlans(exec);
    const vethCommands = [...vethMemberships(found, vlans, bridge, lans)].flatMap(([port, wanted]) =>
      vlanCommands(port, vlans.get(port) ?? [], wanted),
    );
    const tapCommands = lans.flatMap((lan) =>
      lan.guests
        .filter(({ tap }) => isTap(found.links.get(tap), maker))
        .flatMap(({ tap }) => vlanCommands(tap, vlans.get(tap) ?? [], tapMembership(lan))),
    );
    await changeTaps(tapCommands, 'bridge');
    await batch(exec, ['bridge'], vethCommands);
    return lans.flatMap((lan) => {
      const problem = vlanProblem(found, vlans, lan);
      return problem === undefined ? [] : { ...problem, network: lan.name };
    });
  }

  async #announce(toAnnounce: readonly Announcement[]): Promise<void> {
    const { exec, maker, journal } = this.#options;
    for (let at = 0; at < toAnnounce.length; at += MAX_PARALLEL_ANNOUNCEMENTS) {
      await Promise.all(
        toAnnounce
          .slice(at, at + MAX_PARALLEL_ANNOUNCEMENTS)
          .map((one, slot) =>
            announce(exec, one, slot, maker).catch((error) =>
              journal.log('warn', 'network.notAnnounced', { address: one.mac, message: describeError(error) }),
            ),
          ),
      );
    }
  }
}
