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
    vmCreate: { needs: 'write', apply: applyVmCreate },
    vmSetPower: { needs: 'operate', apply: setPowerWithPending },
    vmUpdate: { needs: 'write', apply: updateWithPending },
    vmRollback: { needs: 'write', apply: applyVmRollback },
    vmRestart: { needs: 'operate', apply: restartWithPending },
    vmDelete: { needs: 'write', apply: applyVmDelete },
    vmProtect: { needs: 'write', apply: applyVmProtect },
    vmClone: { needs: 'write', apply: applyVmClone },
    vmRename: { needs: 'write', apply: applyVmRename },
    vmAdopt: { needs: 'govern', apply: applyVmAdopt },
    vmRelease: { needs: 'govern', apply: applyVmRelease },
    vmFailover: { needs: 'server', apply: applyVmFailover },
    vmReport: { needs: 'host', apply: applyVmReport },
    vmRemoved: { needs: 'host', apply: applyVmRemoved },
    vmPortsInUse: { needs: 'host', apply: applyVmPortsInUse },
    vmFenceConfirmed: { needs: 'host', apply: applyVmFenceConfirmed },
    vmAssign: { needs: 'server', apply: applyVmAssign },
    vmPlace: { needs: 'operate', apply: applyVmPlace },
    vmPreempt: { needs: 'server', apply: applyVmPreempt },
    vmUnplaceable: { needs: 'server', apply: applyVmUnplaceable },
    vmMove: { needs: 'operate', apply: applyVmMove },
    vmMoveTogether: { needs: 'operate', apply: applyVmMoveTogether },
    vmMoveBuilt: { needs: 'host', apply: applyVmMoveBuilt },
    vmMoveCopying: { needs: 'host', apply: applyVmMoveCopying },
    vmMoveCopied: { needs: 'host', apply: applyVmMoveCopied },
    vmMoveStreaming: { needs: 'host', apply: applyVmMoveStreaming },
    vmHandedOver: { needs: 'host', apply: applyVmHandedOver },
    vmArrived: { needs: 'host', apply: applyVmArrived },
    vmMoveCancel: { needs: 'server', apply: applyVmMoveCancel },
    vmMigrateCancel: { needs: 'operate', apply: applyVmMigrateCancel },
    clusterRebalance: { needs: 'operate', apply: applyClusterRebalance },
  },
  invariants: { all: checkVms, step: checkVmStep },
});
