/** Registers the commands about hosts and their join tokens with the state machine. */
import { kind } from '../kind.ts';
import { applyHostGuestsCompared } from './awaited.ts';
import { HOST_COMMANDS } from './commands.ts';
import { applyHostResync, applyHostResynced, applyHostStatesCompared } from './divergence.ts';
import { applyHostDrain, applyHostDrainNote, applyHostUndrain } from './drain.ts';
import { applyHostForecastNote } from './forecast-note.ts';
import { applyHostJoin, applyHostReachable, applyHostReport, applyHostSet } from './host.ts';
import { checkHosts } from './invariants.ts';
import { applyHostJoinExpired } from './join-expired.ts';
import { applyHostLeave, applyHostRemove, applyHostRemoved } from './leave.ts';
import { applyHostPowerMethod } from './power-method.ts';
import { applyHostRefusal } from './refusal.ts';
import { applyHostRekey, applyHostRekeyAsk } from './rekey.ts';
import { applyHostRestarting, applyHostRestartOver } from './restart.ts';
import { applyTokenCreate, applyTokenRevoke } from './token.ts';

/** Hosts and their join tokens. */
export const HOST = kind({
  commands: HOST_COMMANDS,
  rules: {
    tokenCreate: { since: 1, needs: 'govern', apply: applyTokenCreate },
    tokenRevoke: { since: 1, needs: 'govern', apply: applyTokenRevoke },
    hostJoin: { since: 1, needs: 'server', apply: applyHostJoin },
    hostJoinExpired: { since: 1, needs: 'server', apply: applyHostJoinExpired },
    hostReport: { since: 1, needs: 'host', apply: applyHostReport },
    hostReachable: { since: 1, needs: 'server', apply: applyHostReachable },
    hostRestarting: { since: 2, needs: 'host', apply: applyHostRestarting },
    hostRestartOver: { since: 2, needs: 'host', apply: applyHostRestartOver },
    hostSet: { since: 1, needs: 'govern', apply: applyHostSet },
    hostDrain: { since: 2, needs: 'operate', apply: applyHostDrain },
    hostUndrain: { since: 2, needs: 'operate', apply: applyHostUndrain },
    hostDrainNote: { since: 2, needs: 'server', apply: applyHostDrainNote },
    hostForecastNote: { since: 5, needs: 'server', apply: applyHostForecastNote },
    hostLeave: { since: 1, needs: 'govern', apply: applyHostLeave },
    hostRemove: { since: 1, needs: 'govern', apply: applyHostRemove },
    hostPowerMethod: { since: 6, needs: 'govern', apply: applyHostPowerMethod },
    hostRekeyAsk: { since: 4, needs: 'govern', apply: applyHostRekeyAsk },
    hostRekey: { since: 4, needs: 'host', apply: applyHostRekey },
    hostStatesCompared: { since: 7, needs: 'server', apply: applyHostStatesCompared },
    hostResync: { since: 7, needs: 'govern', apply: applyHostResync },
    hostResynced: { since: 7, needs: 'host', apply: applyHostResynced },
    hostGuestsCompared: { since: 9, needs: 'host', apply: applyHostGuestsCompared },
    hostRefusal: { since: 7, needs: 'host', apply: applyHostRefusal },
    hostRemoved: { since: 1, needs: 'server', apply: applyHostRemoved },
  },
  invariants: { all: checkHosts },
});
