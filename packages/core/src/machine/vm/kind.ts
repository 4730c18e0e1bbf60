/** Registers the commands, rules and invariants of VMs: requests of users, placement and moves. */

import { applyVmProtect } from '../deletion/protect.ts';
import { kind } from '../kind.ts';
import { applyVmMigrateCancel } from '../move/cancel.ts';
import { MOVE_COMMANDS } from '../move/commands.ts';
import { applyVmMoveCopied, applyVmMoveCopying } from '../move/copy.ts';
import { applyClusterRebalance, applyVmMove, applyVmMoveBuilt, applyVmMoveCancel } from '../move/move.ts';
import { applyVmArrived, applyVmHandedOver, applyVmMoveStreaming } from '../move/stream.ts';
import { applyVmMoveTogether } from '../move/together.ts';
import { applyVmFenceConfirmed } from '../pending/fence.ts';
import { restartWithPending, setPowerWithPending, updateWithPending } from '../pending/start.ts';
import { PLACEMENT_COMMANDS } from '../placement/commands.ts';
import { applyVmAssign, applyVmPlace, applyVmPreempt, applyVmUnplaceable } from '../placement/placement.ts';
import { applyVmAdopt, applyVmRelease } from './adopt.ts';
import { applyVmClone } from './clone.ts';
import { VM_COMMANDS } from './commands.ts';
import { applyVmFailover } from './failover.ts';
import { checkVmStep, checkVms } from './invariants.ts';
import { applyVmPortsInUse } from './ports.ts';
import { applyVmRename } from './rename.ts';
import { applyVmRemoved, applyVmReport } from './report.ts';
import { applyVmRollback } from './update.ts';
import { applyVmCreate, applyVmDelete } from './vm.ts';

export const VM = kind({
  commands: [...VM_COMMANDS, ...PLACEMENT_COMMANDS, ...MOVE_COMMANDS],
  rules: {
    vmCreate: { since: 1, needs: 'write', apply: applyVmCreate },
    vmSetPower: { since: 1, needs: 'operate', apply: setPowerWithPending },
    vmUpdate: { since: 2, needs: 'write', apply: updateWithPending },
    vmRollback: { since: 2, needs: 'write', apply: applyVmRollback },
    vmRestart: { since: 1, needs: 'operate', apply: restartWithPending },
    vmDelete: { since: 1, needs: 'write', apply: applyVmDelete },
    vmProtect: { since: 6, needs: 'write', apply: applyVmProtect },
    vmClone: { since: 6, needs: 'write', apply: applyVmClone },
    vmRename: { since: 6, needs: 'write', apply: applyVmRename },
    vmAdopt: { since: 2, needs: 'govern', apply: applyVmAdopt },
    vmRelease: { since: 2, needs: 'govern', apply: applyVmRelease },
    vmFailover: { since: 2, needs: 'server', apply: applyVmFailover },
    vmReport: { since: 1, needs: 'host', apply: applyVmReport },
    vmRemoved: { since: 1, needs: 'host', apply: applyVmRemoved },
    vmPortsInUse: { since: 3, needs: 'host', apply: applyVmPortsInUse },
    vmFenceConfirmed: { since: 8, needs: 'host', apply: applyVmFenceConfirmed },
    vmAssign: { since: 1, needs: 'server', apply: applyVmAssign },
    vmPlace: { since: 2, needs: 'operate', apply: applyVmPlace },
    vmPreempt: { since: 2, needs: 'server', apply: applyVmPreempt },
    vmUnplaceable: { since: 1, needs: 'server', apply: applyVmUnplaceable },
    vmMove: { since: 2, needs: 'operate', apply: applyVmMove },
    vmMoveTogether: { since: 2, needs: 'operate', apply: applyVmMoveTogether },
    vmMoveBuilt: { since: 2, needs: 'host', apply: applyVmMoveBuilt },
    vmMoveCopying: { since: 2, needs: 'host', apply: applyVmMoveCopying },
    vmMoveCopied: { since: 2, needs: 'host', apply: applyVmMoveCopied },
    vmMoveStreaming: { since: 6, needs: 'host', apply: applyVmMoveStreaming },
    vmHandedOver: { since: 6, needs: 'host', apply: applyVmHandedOver },
    vmArrived: { since: 6, needs: 'host', apply: applyVmArrived },
    vmMoveCancel: { since: 2, needs: 'server', apply: applyVmMoveCancel },
    vmMigrateCancel: { since: 2, needs: 'operate', apply: applyVmMigrateCancel },
    clusterRebalance: { since: 2, needs: 'operate', apply: applyClusterRebalance },
  },
  invariants: { all: checkVms, step: checkVmStep },
});
