/** Registers the commands and invariants of networks. */

import { kind } from '../kind.ts';
import { applyVmAddressesSeen } from './bridged.ts';
import { NETWORK_COMMANDS } from './commands.ts';
import { applyHostShape, applyHostShaped } from './host-shape.ts';
import { applyNetworkHosts } from './hosts.ts';
import { checkNetworks } from './invariants.ts';
import { applyNetworkCreate, applyNetworkDelete, applyNetworkHoldEnd, applyNetworkSet } from './network.ts';
import { applyLinkProfileCreate, applyLinkProfileDelete } from './profiles.ts';
import { applyVmShape } from './shape.ts';

export const NETWORK = kind({
  commands: NETWORK_COMMANDS,
  rules: {
    networkCreate: { needs: 'govern', apply: applyNetworkCreate },
    networkSet: { needs: 'govern', apply: applyNetworkSet },
    networkDelete: { needs: 'govern', apply: applyNetworkDelete },
    networkHoldEnd: { needs: 'server', apply: applyNetworkHoldEnd },
    networkHosts: { needs: 'server', apply: applyNetworkHosts },
    vmShape: { needs: 'operate', apply: applyVmShape },
    linkProfileCreate: { needs: 'govern', apply: applyLinkProfileCreate },
    linkProfileDelete: { needs: 'govern', apply: applyLinkProfileDelete },
    hostShape: { needs: 'govern', apply: applyHostShape },
    hostShaped: { needs: 'host', apply: applyHostShaped },
    vmAddressesSeen: { needs: 'host', apply: applyVmAddressesSeen },
  },
  invariants: { all: checkNetworks },
});
