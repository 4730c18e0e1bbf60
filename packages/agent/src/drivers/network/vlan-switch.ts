/**
 * Connects guests to the VLANs of a bridge that n3xd has not made. Their taps are ports of a switch: a bridge of n3xd that
 * filters VLANs. A veth carries the tagged frames to the host's bridge. So that bridge keeps its settings, and may filter
 * VLANs or not. The switch itself is on no VLAN, so no guest reaches the host through it.
 */
import { createHash } from 'node:crypto';
import { vlansOf } from '@n3x/core/model/network/bridge';
import { UNTAGGED_VLAN } from '@n3x/core/model/network/network-limits';
import type { HostLan } from '@n3x/core/ports/networks';
import { losesTag, nativeVlan, type PortVlans, PVID, UNTAGGED, type VlanRange } from './bridge-vlans.ts';
import { type FoundLinks, isUp, LINK_PREFIX, type Link, type LinkOwner, PORT_MAC, WITHOUT_ADDRESS } from './links.ts';

/**
 * The names of the switch and of its veth. The inner end is a port of the switch, and the outer end one of the host's
 * bridge.
 */
export function switchNames(bridge: string): { readonly name: string; readonly inner: string; readonly outer: string } {
  // The name of the bridge may need all 15 characters.
  const digest = createHash('sha256').update(bridge).digest('hex').slice(0, 8);
  return { name: `${LINK_PREFIX}sw${digest}`, inner: `${LINK_PREFIX}si${digest}`, outer: `${LINK_PREFIX}so${digest}` };
}

/** Whether this is the name of a switch, or of an end of its veth. */
export function isSwitchLink(name: string): boolean {
  return /^n3-s[wio][0-9a-f]{8}$/.test(name);
}

/** Whether the guests of a network need the switch. */
export function isTagged(lan: HostLan): boolean {
  return vlansOf(lan).length > 0;
}

/** The bridge that has the taps of a network. */
export function masterOf(lan: HostLan): string {
  return isTagged(lan) ? switchNames(lan.bridge).name : lan.bridge;
}

/**
 * Returns the MTU for the switch and its veth. A bridge takes the lowest MTU of its ports, so the veth must follow when
 * the bridge's owner raises the MTU of the other ports.
 */
function mtuFor(found: FoundLinks, { ifname, mtu = 0 }: Link): number {
  const others = [...found.links].filter(([name, link]) => link.master === ifname && !isSwitchLink(name));
  return others.length === 0 ? mtu : Math.max(mtu, Math.min(...others.map(([, link]) => link.mtu ?? 0)));
}

/**
 * Commands for `ip -batch` that give a bridge its switch. Empty if the switch is already set up. Throws if another n3xd
 * owns those links.
 */
export function switchCommands(found: FoundLinks, bridge: Link, { mark }: LinkOwner): string[] {
  const { ifname = '' } = bridge;
  const { name, inner, outer } = switchNames(ifname);
  const mtu = mtuFor(found, bridge);
  const commands: string[] = [];
  if (!found.links.has(name)) {
    // A new port is on no VLAN, so it passes nothing until n3xd assigns its VLANs.
    const settings = 'vlan_filtering 1 vlan_default_pvid 0 stp_state 0 forward_delay 0 mcast_snooping 0';
    commands.push(`link add name ${name} address ${PORT_MAC} type bridge ${settings}`);
  }
  if (!found.links.has(outer))
    commands.push(`link add name ${outer} address ${PORT_MAC} type veth peer name ${inner} address ${PORT_MAC}`);
  const masters = new Map([
    [name, undefined],
    [inner, name],
    [outer, ifname],
  ]);
  for (const [one, master] of masters) {
    const link = found.links.get(one);
    if ((link?.ifalias ?? mark) !== mark)
      throw new Error(`there is an interface ${one} that n3xd did not create: rename or delete it`);
    if (link?.ifalias === undefined) commands.push(`link set dev ${one} alias ${mark}${WITHOUT_ADDRESS}`);
    if (link?.mtu !== mtu) commands.push(`link set dev ${one} mtu ${mtu}`);
    if (master !== undefined && link?.master !== master) {
      commands.push(`link set dev ${one} master ${master}`);
      // Make the port receive all multicast. A bridge that snoops without knowing VLANs would otherwise hold back the
      // multicast of VLANs that have no querier.
      if (one === outer) commands.push(`link set dev ${one} type bridge_slave mcast_router 2`);
    }
    if (link === undefined || !isUp(link)) commands.push(`link set dev ${one} up`);
  }
  return commands;
}

/** Commands for `ip -batch` that remove the switches which no network needs. */
export function switchRemovals(found: FoundLinks, lans: readonly HostLan[], { mark }: LinkOwner): string[] {
  const wanted = new Set(lans.filter(isTagged).flatMap(({ bridge }) => Object.values(switchNames(bridge))));
  return (
    [...found.links]
      .filter(([name, { ifalias }]) => isSwitchLink(name) && ifalias === mark && !wanted.has(name))
      // Skip the inner ends, because deleting the outer end removes the whole veth.
      .filter(([name]) => !name.startsWith(`${LINK_PREFIX}si`))
      .map(([name]) => `link delete dev ${name}`)
  );
}

/** The VLANs of a port. */
export interface VlanMembership {
  /** The VLAN of its frames without a tag. */
  readonly untagged: number | undefined;
  readonly tagged: readonly number[];
}

/**
 * The VLANs of the taps of a network. Within the switch, {@link UNTAGGED_VLAN} stands for the untagged network of the
 * host's bridge.
 */
export function tapMembership({ vlan, trunk = [], untagged }: HostLan): VlanMembership {
  return { untagged: untagged ? UNTAGGED_VLAN : vlan, tagged: trunk };
}

/** The VLANs of both ends of the veth, for the networks of one bridge. The outer end keeps the bridge's untagged network. */
export function vethMemberships(
  found: FoundLinks,
  vlans: PortVlans,
  bridge: Link,
  lans: readonly HostLan[],
): Map<string, VlanMembership> {
  const { inner, outer } = switchNames(bridge.ifname ?? '');
  const tagged = [...new Set(lans.flatMap(vlansOf))].filter((vlan) => !losesTag(found, vlans, bridge, vlan));
  const native = nativeVlan(found, vlans, bridge);
  return new Map([
    [inner, { untagged: lans.some(({ untagged }) => untagged) ? UNTAGGED_VLAN : undefined, tagged }],
    // Set this even on a bridge that does not filter VLANs, so that its owner can turn filtering on later.
    [outer, { untagged: native, tagged: tagged.filter((vlan) => vlan !== native) }],
  ]);
}

/** Commands for `bridge -batch` that give a port exactly these VLANs. The wrong ones are removed first. */
export function vlanCommands(
  port: string,
  existingRanges: readonly VlanRange[],
  { untagged, tagged }: VlanMembership,
): string[] {
  const wanted = new Map(tagged.map((vlan) => [vlan, '']));
  if (untagged !== undefined) wanted.set(untagged, ' pvid untagged');
  const removals: string[] = [];
  for (const { vlan: first, vlanEnd = first, flags = [] } of existingRanges) {
    const flagText = `${flags.includes(PVID) ? ' pvid' : ''}${flags.includes(UNTAGGED) ? ' untagged' : ''}`;
    for (let vlan = first; vlan <= vlanEnd; vlan++) {
      if (wanted.get(vlan) === flagText) wanted.delete(vlan);
      else removals.push(`vlan delete dev ${port} vid ${vlan}`);
    }
  }
  return [...removals, ...[...wanted].map(([vlan, words]) => `vlan add dev ${port} vid ${vlan}${words}`)];
}
