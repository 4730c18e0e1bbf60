/**
 * The port for the networks that n3x connects between hosts, as one host has them. It maintains the last configuration
 * that it was given, even when somebody removes a link, and while the cluster has no quorum.
 */

import type { HostFacts } from '../model/host/host.ts';
import type { BuiltInShape, CustomProfile } from '../model/host/link-profile.ts';
import type { BridgeVlans } from '../model/network/bridge.ts';
import type { Carrier } from '../model/network/network.ts';
import type { NetworkRule } from '../model/network/network-rule.ts';
import type { PortRange } from '../model/network/own-ports.ts';

/** The interface of a guest on a network. */
export interface GuestLink {
  /** Name of its VM. */
  readonly vm: string;
  /** Name of its tap. The tap exists only while the VM runs. */
  readonly tap: string;
  readonly mac: string;
  /** The addresses that it may use. On a {@link HostLan} it may use others, and this is its known DHCP lease. */
  readonly addresses: readonly string[];
  /** The link profile that shapes its traffic in both directions, in place of the network's. */
  readonly shape?: BuiltInShape | CustomProfile;
  /** All that it may reach outside its network. Undefined: everything. */
  readonly outside?: readonly OutsideTraffic[];
  /**
   * Set while the guest still runs on another host, during a live migration to this host. Switches must not learn its
   * new location yet.
   */
  readonly isIncoming?: true;
}

/** Connections to machines outside a network. */
export interface OutsideTraffic {
  /** `any`, `internet`, or an address, range or subnet. */
  readonly to: string;
  /** Undefined for everything. */
  readonly ports: NetworkRule['ports'];
}

/** Connections that guests may open. */
export interface AllowedTraffic {
  /** Addresses, or MACs on a {@link HostLan}; undefined for everybody. */
  readonly from: readonly string[] | undefined;
  readonly to: readonly string[] | undefined;
  /** Undefined for everything. */
  readonly ports: NetworkRule['ports'];
}

/** A network that n3x connects between hosts by a VXLAN or VLAN, as one host has it. */
export interface HostNetwork {
  readonly name: string;
  /** Distinguishes it from an earlier network of the same name. */
  readonly createdIndex: number;
  /** Its VXLAN or VLAN, and part of the names of its links. */
  readonly carrier: Carrier;
  /** Largest packet in bytes. */
  readonly mtu: number;
  /** The MTU of its taps and its VXLAN, if that is larger: guests may still have an earlier one. */
  readonly portMtu?: number;
  readonly subnets: readonly string[];
  /** The host's own addresses on it, as `ADDRESS/PREFIX`. */
  readonly own: readonly string[];
  /**
   * Further addresses of the host. They are the same on every host, because each host is the gateway of its own guests.
   */
  readonly gateways: readonly string[];
  readonly guests: readonly GuestLink[];
  /** Name servers for guests. Empty: the host itself. */
  readonly dns: readonly string[];
  /** What guests may do. Undefined: everything. */
  readonly allowed?: readonly AllowedTraffic[];
  /**
   * The link profile that shapes packets to its guests. Packets from guests are not shaped, so a packet between two
   * guests is shaped once.
   */
  readonly shape?: BuiltInShape | CustomProfile;
  /** Set if a router is the gateway. `gateways` is empty then. */
  readonly external?: ExternalGateway;
}

/** A network on a bridge that the host has without n3x. n3x only attaches its own interfaces to that bridge. */
export interface HostLan
  extends BridgeVlans,
    Pick<HostNetwork, 'name' | 'createdIndex' | 'guests' | 'allowed' | 'shape'> {
  readonly bridge: string;
  /** The addresses of all hosts and of the cluster. No guest may use them. */
  readonly hosts: readonly string[];
  /** With `allowed`: the MACs of its guests on all hosts. */
  readonly members?: readonly string[];
}

/**
 * A TCP or UDP port of the cluster's virtual IP. Every host sets it up, so that it works as soon as the host takes that
 * address over.
 */
export interface ClusterPort {
  readonly address: string;
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
  /** New connections go to each of these in turn: a guest of this host, or the port of a host. Empty while none runs. */
  readonly targets: readonly { readonly address: string; readonly port: number }[];
}

/** A network that has its own router, and perhaps other machines. */
export interface ExternalGateway {
  readonly routers: readonly string[];
  /**
   * The addresses to which guests send DNS queries for their host, as `ADDRESS/PREFIX`. They are the same on every
   * host.
   */
  readonly nameServers: readonly string[];
  /** Addresses of all guests and of the other hosts. The host reaches other machines as it did without the network. */
  readonly members: readonly string[];
}

/** A port of the host that leads to a guest. */
export interface PublishedPort {
  readonly protocol: 'tcp' | 'udp';
  readonly hostPort: number;
  /** IPv4 address of the guest. */
  readonly address: string;
  readonly guestPort: number;
  /** Set if the guest has another interface, by which its answers could bypass the host. */
  readonly hasOtherRoutes?: true;
}

/** A name that guests and hosts can look up. */
export interface NetworkName {
  /** `VM.NETWORK`, `SET.NETWORK` or `HOST.NETWORK`, without the domain. A set has an entry for each of its backends. */
  readonly name: string;
  readonly addresses: readonly string[];
}

/** The names that some guests of a host can look up, in place of all names. */
export interface NameView {
  /** Stays the same while its guests have the same project, and share the same networks with other projects. */
  readonly key: string;
  readonly vms: readonly string[];
  readonly names: readonly NetworkName[];
  /** Names that are complete without a network and a domain. */
  readonly shortNames: readonly NetworkName[];
}

/** A guest with user networking. Its connections are those of its hypervisor. */
export interface UserGuest {
  /** Name and uid of its VM. */
  readonly name: string;
  readonly uid: string;
  /** What it may reach on closed networks. */
  readonly allowed: readonly AllowedTraffic[];
}

/** What a host keeps its guests from, besides its loopback, its storage network and a separate cluster network. */
export interface GuestLimits {
  /** The addresses of all hosts and of the cluster, and n3x's ports there. */
  readonly hosts: readonly string[];
  readonly ports: readonly PortRange[];
  /** The host's VMs with `hostAccess`. */
  readonly exempt: readonly { readonly name: string; readonly uid: string }[];
  /** The addresses of each project's VMs on VXLANs and VLANs. Those in `open` are on networks without rules. */
  readonly projects: readonly {
    readonly name: string;
    readonly addresses: readonly string[];
    readonly open: readonly string[];
  }[];
  /** The connections that rules allow from one network to another. */
  readonly joins: readonly AllowedTraffic[];
  /** The known addresses of the guests on closed LANs, and what everybody may reach there. */
  readonly closedLans: { readonly addresses: readonly string[]; readonly allowed: readonly AllowedTraffic[] };
  /** The host's guests with user networking, except for those in `exempt`. */
  readonly userGuests: readonly UserGuest[];
}

/** The limits of a host that knows nothing of its cluster. */
export const NO_LIMITS: GuestLimits = {
  hosts: [],
  ports: [],
  exempt: [],
  projects: [],
  joins: [],
  closedLans: { addresses: [], allowed: [] },
  userGuests: [],
};

/** All that a host must set up for the cluster's networks. */
export interface HostNetworks {
  readonly networks: readonly HostNetwork[];
  readonly lans?: readonly HostLan[];
  readonly clusterPorts?: readonly ClusterPort[];
  /** The carried networks whose gateway the host stands in for. It forwards and serves names, and `needs.ts` makes their links. */
  readonly standIns?: readonly HostNetwork[];
  /** This host's address between hosts. Undefined when it has none that the others can reach. */
  readonly local: string | undefined;
  /** Addresses of the other hosts, of the same IP version. */
  readonly peers: readonly string[];
  /** Set if it reaches its peers from several addresses. Its VXLANs then take the source address of each route. */
  readonly hasManySources?: true;
  /** The largest packet in bytes that reaches all peers, if that is known. */
  readonly pathMtu?: number;
  /** The addresses of other hosts to which the traffic of guests and mirrors may leave only through this link of a VPN. */
  readonly tunnelPeers?: readonly { readonly address: string; readonly link: string }[];
  readonly ports: readonly PublishedPort[];
  /** The names of all VMs of the cluster that have addresses, of their sets, and of hosts. */
  readonly names: readonly NetworkName[];
  /** As in a view. Only without `views`. */
  readonly shortNames?: readonly NetworkName[];
  /** If set, guests get their names only from these. */
  readonly views?: readonly NameView[];
  readonly limits?: GuestLimits;
}

/** A host without networks. */
export const NO_NETWORKS: HostNetworks = { networks: [], local: undefined, peers: [], ports: [], names: [] };

/** Returns the networks that n3x connects, and those on the host's own bridges. */
export function allNetworks({ networks, lans = [] }: HostNetworks): readonly (HostNetwork | HostLan)[] {
  return [...networks, ...lans];
}

/** Whether the host needs no links and no firewall tables. */
export function needsNoNetworking(wanted: HostNetworks): boolean {
  return allNetworks(wanted).length === 0 && (wanted.clusterPorts ?? []).length === 0 && wanted.standIns === undefined;
}

/** The IPv4 addresses that were seen in the recent packets of a guest's tap. */
export interface Sighting {
  readonly tap: string;
  /** From the latest answer of a DHCP server. */
  readonly leased?: string;
  /** Some of the addresses that the guest claims in its ARP packets. */
  readonly claimed: readonly string[];
}

/** A network as found on the host. */
export interface ObservedNetwork {
  readonly name: string;
  readonly createdIndex: number;
  /** Why guests cannot use it yet. Empty when they can. */
  readonly problem: string;
  /** The addresses that its guests were seen to use. Only on a {@link HostLan}. */
  readonly sightings?: readonly Sighting[];
}

/** Other machines that a host has found on a VLAN. */
export interface Neighbours {
  /** The external gateway, if it does not answer. */
  readonly silentRouter?: string;
  /** Other machines with an address of the host or of a guest. */
  readonly duplicates: readonly { readonly address: string; readonly mac: string; readonly vm?: string }[];
  /** One offer of each other DHCP server. */
  readonly offers: readonly { readonly server: string; readonly address: string }[];
}

/** What a host finds out about itself while it keeps its networks. */
export type NetworkFacts = Pick<
  HostFacts,
  'firewall' | 'shaping' | 'trunk' | 'bridges' | 'blockedNetworks' | 'networkProblems' | 'listeners'
>;

/** What the host must implement to connect guests. */
export interface NetworkPort {
  /**
   * Replaces the wanted network configuration, and checks the host against it immediately. Each change of the outcome
   * comes back as a `networksObserved` input. With a `cause`, it checks only what that can have changed: after `start`,
   * a guest may have new taps, and after `state` none has started since the last call.
   */
  keep(networks: HostNetworks, cause?: 'start' | 'state'): void;
  /**
   * Assigns the cluster's virtual IP to this host until `untilMs` on the lease clock. The assignment then expires, even
   * if n3xd is not running. A value of 0 ends it immediately.
   */
  assignAddress(address: string, untilMs: number): void;
}

/** How a host's VXLANs reach the other hosts. */
export type Underlay = Pick<HostNetworks, 'local' | 'peers' | 'hasManySources' | 'pathMtu'>;
