/** Finds the links of an `ip` that was ended between creating and marking them. The kernel cannot do both in one step. */
import { type FoundLinks, isUp, type Link, type LinkOwner, WITHOUT_ADDRESS } from './links.ts';

function isUntouched(link: Link): boolean {
  return link.ifalias === undefined && link.master === undefined && !isUp(link) && !link.addr_info?.length;
}

/** Commands for `ip -batch` that mark such links. A bridge is known by the host's MAC, and an uplink by its bridge. */
export function markCommands({ links }: FoundLinks, { mark, mac }: LinkOwner): string[] {
  return [...links].flatMap(([name, link]) => {
    if (!isUntouched(link)) return [];
    const kind = link.linkinfo?.info_kind ?? '';
    if (name.startsWith('n3-br') && kind === 'bridge' && link.address === mac)
      return `link set dev ${name} alias ${mark}`;
    const isUplink = name.startsWith('n3-up') && ['vxlan', 'vlan'].includes(kind);
    return isUplink && links.get(name.replace('n3-up', 'n3-br'))?.ifalias === mark
      ? `link set dev ${name} alias ${mark}${WITHOUT_ADDRESS}`
      : [];
  });
}
