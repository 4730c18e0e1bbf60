/** Connects the guests of networks on the host's own bridges, and tells the switches where they are. */
import { describeError } from '@n3x/core/base/errors';
import type { BlockedNetwork } from '@n3x/core/model/network/bridge';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { GuestLink, HostLan } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { filters, nativeVlan, readPortVlans, vlanProblem } from './bridge-vlans.ts';
import { type Announcement, announce, bridgeOf, looseGuests, portCommands } from './lan-links.ts';
import { type FoundLinks, isTap, type Link, type Maker } from './links.ts';
import { batch } from './programs.ts';
import { isTagged, masterOf, switchCommands, tapMembership, vethMemberships, vlanCommands } from './vlan-switch.ts';

/** Announcements at the same time. Each needs a port of a bridge, and a program. */
const PARALLEL = 64;

/** What the driver lends to the connector. */
export interface ConnectorOptions {
  readonly exec: Exec;
  readonly maker: Maker;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Runs commands of `ip` or `bridge` for taps, which may be gone by then. Never rejects. */
  readonly changeTaps: (commands: readonly string[], program: 'ip' | 'bridge') => Promise<void>;
}

/** A router still serves the other VLANs of a trunk that is blocked in part, so it must start. */
type Blocked = BlockedNetwork & { readonly isPartial?: boolean };

/** Switches learn a MAC for each VLAN on its own. */
function announcementsOf(lan: HostLan, bridge: Link, { mac }: GuestLink): Announcement[] {
  if (!isTagged(lan)) return [{ bridge, mac }];
  const { untagged, tagged } = tapMembership(lan);
  return [untagged ?? [], tagged].flat().map((vlan) => ({ bridge, mac, vlan }));
}

/** The networks on the bridges of one host. */
export class LanConnector {
  readonly #options: ConnectorOptions;
  /** The taps on trunks whose guests were still on another host at the last call. */
  #awaited: ReadonlySet<string> = new Set();

  constructor(options: ConnectorOptions) {
    this.#options = options;
  }

  /** Changes what differs, and notes the problems of single networks. Returns those whose VLANs do not get through. */
  async connect(found: FoundLinks, lans: readonly HostLan[], problems: Map<string, string>): Promise<BlockedNetwork[]> {
    const news: Announcement[] = [];
    const blocked: Blocked[] = [];
    const usable = new Map<Link, HostLan[]>();
    for (const lan of lans) {
      const bridge = bridgeOf(found, lan);
      if (typeof bridge === 'string') problems.set(lan.name, bridge);
      else if (isTagged(lan)) usable.set(bridge, [...(usable.get(bridge) ?? []), lan]);
      else news.push(...(await this.#connectUntagged(found, lan, bridge)));
    }
    for (const [bridge, tagged] of usable) {
      try {
        blocked.push(...(await this.#connectVlans(found, bridge, tagged, news)));
      } catch (error) {
        const why = `it cannot connect VLANs to ${bridge.ifname} (${describeError(error)})`.slice(0, 256);
        const wayOut = 'correct that, or use a kernel with veth and CONFIG_BRIDGE_VLAN_FILTERING';
        blocked.push(...tagged.map(({ name }) => ({ network: name, why, wayOut })));
      }
    }
    for (const { network, why, wayOut, isPartial } of blocked)
      if (!isPartial) problems.set(network, `${why}: ${wayOut}`);
    const onTrunks = lans.flatMap(({ trunk, guests }) => (trunk ? guests : []));
    this.#awaited = new Set(onTrunks.filter(({ isIncoming }) => isIncoming).map(({ tap }) => tap));
    await this.#announce(news);
    return blocked.map(({ network, why, wayOut }) => ({ network, why, wayOut }));
  }

  /** Makes the taps of a network ports of `bridge`. Returns what switches must hear. */
  async #plug(found: FoundLinks, lan: HostLan, bridge: Link): Promise<Announcement[]> {
    const { maker, changeTaps } = this.#options;
    const loose = looseGuests(found, lan, bridge, maker);
    await changeTaps(
      loose.flatMap(({ tap }) => portCommands(tap, bridge, maker)),
      'ip',
    );
    // After a live migration, QEMU announces its guest only without a tag.
    return lan.guests
      .filter((guest) => !guest.isIncoming && (loose.includes(guest) || this.#awaited.has(guest.tap)))
      .flatMap((guest) => announcementsOf(lan, bridge, guest));
  }

  /** A bridge that filters without a default PVID puts a new port on no VLAN. A tap keeps those that the bridge's owner gives it. */
  async #connectUntagged(found: FoundLinks, lan: HostLan, bridge: Link): Promise<Announcement[]> {
    const { exec, maker, changeTaps } = this.#options;
    const news = await this.#plug(found, lan, bridge);
    const taps = lan.guests.map(({ tap }) => tap).filter((tap) => isTap(found.links.get(tap), maker));
    if (taps.length === 0 || !filters(bridge) || bridge.linkinfo?.info_data?.vlan_default_pvid !== 0) return news;
    const vlans = await readPortVlans(exec);
    const vlan = nativeVlan(found, vlans, bridge);
    if (vlan === undefined) return news;
    const bare = taps.filter((tap) => !vlans.get(tap)?.length);
    await changeTaps(
      bare.flatMap((tap) => vlanCommands(tap, [], { untagged: vlan, tagged: [] })),
      'bridge',
    );
    return news.map((one) => ({ ...one, vlan }));
  }

  /** Guests also get their VLANs if the bridge does not carry them, since they still reach each other. */
  async #connectVlans(
    found: FoundLinks,
    bridge: Link,
    lans: readonly HostLan[],
    news: Announcement[],
  ): Promise<Blocked[]> {
    const { exec, maker, changeTaps } = this.#options;
    await batch(exec, ['ip'], switchCommands(found, bridge, maker));
    for (const lan of lans) news.push(...(await this.#plug(found, lan, { ifname: masterOf(lan), mtu: bridge.mtu })));
    const vlans = await readPortVlans(exec);
    const ofVeth = [...vethMemberships(found, vlans, bridge, lans)].flatMap(([port, wanted]) =>
      vlanCommands(port, vlans.get(port) ?? [], wanted),
    );
    const ofTaps = lans.flatMap((lan) =>
      lan.guests
        .filter(({ tap }) => isTap(found.links.get(tap), maker))
        .flatMap(({ tap }) => vlanCommands(tap, vlans.get(tap) ?? [], tapMembership(lan))),
    );
    await changeTaps(ofTaps, 'bridge');
    await batch(exec, ['bridge'], ofVeth);
    return lans.flatMap((lan) => {
      const problem = vlanProblem(found, vlans, lan);
      return problem === undefined ? [] : { ...problem, network: lan.name };
    });
  }

  async #announce(news: readonly Announcement[]): Promise<void> {
    const { exec, maker, journal } = this.#options;
    for (let at = 0; at < news.length; at += PARALLEL) {
      await Promise.all(
        news
          .slice(at, at + PARALLEL)
          .map((one, slot) =>
            announce(exec, one, slot, maker).catch((error) =>
              journal.log('warn', 'network.notAnnounced', { address: one.mac, message: describeError(error) }),
            ),
          ),
      );
    }
  }
}
