/** Registers the commands about installs and boot images with the state machine, and checks their invariants. */

import { bootImageName } from '../../model/netboot/boot-image.ts';
import { kind } from '../kind.ts';
import type { ClusterState } from '../state/state.ts';
import { NETBOOT_COMMANDS } from './commands.ts';
import { applyBootImageReport, applyDiscoveryStart, applyDiscoveryStop } from './images.ts';
import { applyInstallAccept, applyInstallCancel, applyInstallReport } from './install.ts';
import { applyBootTrialAsk, applyBootTrialUse } from './trials.ts';

function checkNetboot(state: ClusterState, found: string[]): void {
  for (const { name, netboot } of state.hosts()) {
    if (netboot !== undefined && state.table('bootimage').get(bootImageName(netboot.toplevel)) === undefined)
      found.push(`the default system of ${name} has no boot image`);
  }
  for (const { id, forName, forPeer, usedBy } of state.table('token').all()) {
    if (forName !== undefined && usedBy === undefined && state.table('install').get(forName)?.peerId !== forPeer)
      found.push(`token ${id} has outlived the install of ${forName}`);
  }
}

/** Installs and boot images. */
export const NETBOOT_KIND = kind({
  commands: NETBOOT_COMMANDS,
  rules: {
    discoveryStart: { needs: 'govern', apply: applyDiscoveryStart },
    discoveryStop: { needs: 'govern', apply: applyDiscoveryStop },
    bootImageReport: { needs: 'server', apply: applyBootImageReport },
    installAccept: { needs: 'govern', apply: applyInstallAccept },
    installCancel: { needs: 'govern', apply: applyInstallCancel },
    installReport: { needs: 'server', apply: applyInstallReport },
    bootTrialAsk: { needs: 'host', apply: applyBootTrialAsk },
    bootTrialUse: { needs: 'server', apply: applyBootTrialUse },
  },
  invariants: { all: checkNetboot },
});
