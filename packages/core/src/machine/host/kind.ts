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
import { applyHostWitnessed } from './witnessed.ts';

/** Hosts and their join tokens. */
export const HOST = kind({
  commands: HOST_COMMANDS,
  rules: {
    tokenCreate: { needs: 'govern', apply: applyTokenCreate },
    tokenRevoke: { needs: 'govern', apply: applyTokenRevoke },
    hostJoin: { needs: 'server', apply: applyHostJoin },
    hostJoinExpired: { needs: 'server', apply: applyHostJoinExpired },
    hostReport: { needs: 'host', apply: applyHostReport },
    hostReachable: { needs: 'server', apply: applyHostReachable },
    hostRestarting: { needs: 'host', apply: applyHostRestarting },
    hostRestartOver: { needs: 'host', apply: applyHostRestartOver },
    hostSet: { needs: 'govern', apply: applyHostSet },
    hostDrain: { needs: 'operate', apply: applyHostDrain },
    hostUndrain: { needs: 'operate', apply: applyHostUndrain },
    hostDrainNote: { needs: 'server', apply: applyHostDrainNote },
    hostForecastNote: { needs: 'server', apply: applyHostForecastNote },
    hostLeave: { needs: 'govern', apply: applyHostLeave },
    hostRemove: { needs: 'govern', apply: applyHostRemove },
    hostPowerMethod: { needs: 'govern', apply: applyHostPowerMethod },
    hostRekeyAsk: { needs: 'govern', apply: applyHostRekeyAsk },
    hostRekey: { needs: 'host', apply: applyHostRekey },
    hostStatesCompared: { needs: 'server', apply: applyHostStatesCompared },
    hostResync: { needs: 'govern', apply: applyHostResync },
    hostResynced: { needs: 'host', apply: applyHostResynced },
    hostGuestsCompared: { since: 9, needs: 'host', apply: applyHostGuestsCompared },
    hostWitnessed: { since: 9, needs: 'host', apply: applyHostWitnessed },
    hostRefusal: { needs: 'host', apply: applyHostRefusal },
    hostRemoved: { needs: 'server', apply: applyHostRemoved },
  },
  invariants: { all: checkHosts },
});
