/**
 * Registers the commands and invariants of networks. For each command, `since` is the command format that introduced
 * it, and `needs` says who may send it.
 */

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
    networkCreate: { since: 2, needs: 'govern', apply: applyNetworkCreate },
    networkSet: { since: 2, needs: 'govern', apply: applyNetworkSet },
    networkDelete: { since: 2, needs: 'govern', apply: applyNetworkDelete },
    networkHoldEnd: { since: 2, needs: 'server', apply: applyNetworkHoldEnd },
    networkHosts: { since: 3, needs: 'server', apply: applyNetworkHosts },
    vmShape: { since: 3, needs: 'operate', apply: applyVmShape },
    linkProfileCreate: { since: 6, needs: 'govern', apply: applyLinkProfileCreate },
    linkProfileDelete: { since: 6, needs: 'govern', apply: applyLinkProfileDelete },
    hostShape: { since: 6, needs: 'govern', apply: applyHostShape },
    hostShaped: { since: 6, needs: 'host', apply: applyHostShaped },
    vmAddressesSeen: { since: 6, needs: 'host', apply: applyVmAddressesSeen },
  },
  invariants: { all: checkNetworks },
});
