/**
 * The port for what guests need of their hosts (`model/needs`). It shows what a host has, and connects the guests that run
 * away from their origin. Like the networks port, it maintains its last order, also without a quorum.
 */

import type { Attachment, Override } from '../model/needs/setup.ts';
import type { Underlay } from './networks.ts';

/** A link of the host that n3x has not made. */
export interface HostLink extends Pick<Attachment, 'vlan' | 'portVlans' | 'isIsolated' | 'forwards'> {
  readonly name: string;
  /** `guest`: it leads to a container, or nowhere. `uplink`: it leads to other machines. */
  readonly kind: 'tap' | 'bridge' | 'guest' | 'uplink';
  readonly isUp: boolean;
  /** Set if it has no link layer, like that of WireGuard or Tailscale. Its routes do not say to which peer they lead. */
  readonly isTunnel?: true;
  /** Set if it has a default route, in any table. */
  readonly isExit?: true;
  readonly mtu: number;
  readonly master?: string;
  /** Its lasting addresses, with their prefixes. */
  readonly addresses: readonly string[];
}

/** What a host's own firewall does to the packets of guests. */
export interface HostFirewall {
  /** The sources for which it has NAT that leads past its VPNs: subnets, ranges and names of links, which may end in `*`. */
  readonly nat: readonly string[];
  /** Whether it drops some of what the host routes. */
  readonly filters: boolean;
  /**
   * The tables that drop forwarded packets by default, each with the links that its rules name. One that `judgesBridges`
   * also drops what only crosses a bridge.
   */
  readonly barriers?: readonly {
    readonly table: string;
    readonly links: readonly string[];
    readonly judgesBridges: boolean;
  }[];
}

/** The networks of a host, without what n3x has made. */
export interface HostLinks extends HostFirewall {
  readonly links: readonly HostLink[];
  /** Without default routes, and without those that come with an address. */
  readonly routes: readonly { readonly to: string; readonly link: string; readonly via?: string }[];
  /** The IPv4 neighbours with one of the order's `neighbours`. */
  readonly neighbours: readonly { readonly address: string; readonly mac: string; readonly link: string }[];
}

/** What a host has found for an order. */
export interface FoundNeeds extends HostLinks {
  /** Those of the order. */
  readonly tokens: readonly string[];
  readonly paths: Readonly<Record<string, 'missing' | 'empty' | 'filled'>>;
  /** By the name of the VM. */
  readonly overrides: Readonly<Record<string, readonly Override[]>>;
  /** By the name of the VM: the bridges that its `tap-up` names. */
  readonly namedBridges?: Readonly<Record<string, readonly string[]>>;
  /** Why a part of the order has failed, by its tap or link. */
  readonly problems: Readonly<Record<string, string>>;
  /** The names of the host's cables. */
  readonly cables: readonly string[];
}

/** The guest's tap on this host, and the bridge that it belongs in. */
export interface TapPlug extends Pick<Attachment, 'portVlans' | 'isIsolated'> {
  readonly tap: string;
  readonly bridge: string;
}

/** A bridge that n3x makes. */
export interface CarriedBridge {
  readonly name: string;
  readonly mtu: number;
  /** Set if the host stands in for the gateway there. */
  readonly gateway?: Pick<Attachment, 'addresses' | 'outside'> & {
    readonly routes: readonly string[];
    /** The other such bridges that its guests reach. */
    readonly routesTo: readonly string[];
  };
}

/** This host's end of the VXLAN that belongs to one tap. */
export interface Cable extends Pick<Attachment, 'portVlans' | 'isIsolated'> {
  /** The guest's tap, for messages. */
  readonly tap: string;
  readonly name: string;
  readonly vni: number;
  readonly mtu: number;
  /** The address of the other end. Absent on a host that has both the guest and its gateway. */
  readonly remote?: string;
  readonly bridge?: string;
  /** On the origin of a routed tap: what that tap had. */
  readonly routed?: Pick<Attachment, 'addresses' | 'routes' | 'forwards'>;
  /** The gateway's IPv4 address, if it has one. */
  readonly gateway?: string;
  /** On the gateway's host: each IPv6 address of the gateway, with one of the guest to which it can send. */
  readonly greetings?: readonly { readonly from: string; readonly to: string }[];
  readonly hasGateway: boolean;
  readonly hasGuest: boolean;
  /** On any host but the gateway's: the guest's IPv4 addresses and its MAC. The host connects to them as the gateway would. */
  readonly reaches?: { readonly addresses: readonly string[]; readonly mac: string };
}

/** All that a host must set up for guests that run away from their origin. */
export interface Connections extends Underlay {
  readonly plugs: readonly TapPlug[];
  readonly bridges: readonly CarriedBridge[];
  readonly cables: readonly Cable[];
  /** Further names for links, under which the configurations of guests know them. */
  readonly altnames: readonly { readonly link: string; readonly name: string }[];
  /** The ids of the hosts that reach guests, and this host's. */
  readonly hostIds: readonly number[];
  readonly hostId: number;
}

export interface NeedsOrder {
  /** Each stands for a VM that waits for an observation of this order, or of a later one. */
  readonly tokens: readonly string[];
  readonly paths: readonly string[];
  /** The VMs whose overrides to read. A setting that names one of its `taps` connects that, and does not count. */
  readonly units: readonly { readonly vm: string; readonly taps: readonly string[] }[];
  /** Whether to read the links and the firewall. */
  readonly watchesLinks: boolean;
  /** MACs and addresses. */
  readonly neighbours: readonly string[];
  /** Absent until the worker has seen the links: the host then keeps what it has. */
  readonly connections?: Connections;
}

export interface NeedsPort {
  /** Replaces the order. Each change of what the host has comes back as a `needsObserved` input. */
  keep(order: NeedsOrder): void;
}
