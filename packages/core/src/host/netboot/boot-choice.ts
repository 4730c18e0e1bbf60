/**
 * Chooses what a boot server sends to a machine. A MAC proves nothing, so every answer must be safe to disclose.
 *
 * A netboot host is a host that gets its system from a boot server at every boot.
 */

import type { NetbootCommand } from '../../machine/netboot/commands.ts';
import { installersOf, isDiscovering, type Serving, servingOf } from '../../machine/netboot/images.ts';
import { dueTrial } from '../../machine/netboot/trials.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import type { NixSystem } from '../../model/names.ts';
import { bootImageName } from '../../model/netboot/boot-image.ts';

/** What the machine boots. A server chooses from its local state, so it needs no quorum. */
export type BootChoice =
  /** The firmware goes on to its next boot device. */
  | { readonly type: 'disk' }
  // The machine boots the installer. `from` lists the boot servers that serve the image.
  | { readonly type: 'installer'; readonly from: readonly Serving[] }
  // The machine boots the system of a netboot host.
  | {
      readonly type: 'host';
      readonly from: readonly Serving[];
      /** A system to boot once, in place of the default. It is sent only if `command` succeeds. */
      readonly trial?:
        | { readonly from: readonly Serving[]; readonly command: NetbootCommand<'bootTrialUse'> }
        | undefined;
    };

function hasMac({ facts, netboot }: Host, mac: string): boolean {
  return [netboot?.macs, facts?.hardware?.macs].some((macs) => macs?.includes(mac));
}

/** Chooses what the machine with this MAC boots. */
export function chooseBoot(state: ClusterState, mac: string, system: NixSystem, wallMs: number): BootChoice {
  const serversOf = (toplevel: string) => servingOf(state, state.table('bootimage').get(bootImageName(toplevel)));
  const hosts = [...state.hosts()].filter((one) => hasMac(one, mac));
  // Prefer a netboot host's MACs, which an admin accepted at its install. Any agent can put MACs into the hardware
  // `facts` that it reports.
  const host =
    hosts.find(({ netboot }) => netboot?.macs.includes(mac)) ?? hosts.find(({ netboot }) => !netboot) ?? hosts[0];
  if (host?.netboot !== undefined) {
    const due = dueTrial(state, host);
    const trial = due && {
      from: serversOf(due.to),
      command: { type: 'bootTrialUse', hostId: host.id, token: due.token } as const,
    };
    return { type: 'host', from: serversOf(host.netboot.toplevel), trial };
  }
  if (host !== undefined) return { type: 'disk' };
  // The machine is no host yet. If it has just been installed, it boots its new system.
  const installs = [...state.table('install').all()].filter(({ macs }) => macs.includes(mac));
  const { layout, built } = installs.find(({ step }) => step === 'installed') ?? {};
  if (built !== undefined)
    return layout?.netboots ? { type: 'host', from: serversOf(built.toplevel) } : { type: 'disk' };
  // Any other machine gets the installer while a discovery, the period in which unknown machines get one, is open.
  const installer = installersOf(state)
    .filter((image) => isDiscovering(image, wallMs))
    .map((image) => servingOf(state, image))
    .find(([first]) => first?.built.system === system);
  return installer === undefined ? { type: 'disk' } : { type: 'installer', from: installer };
}
