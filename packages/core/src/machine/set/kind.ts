/** Registers the commands, rules and invariants of sets of VMs. */
import { kind } from '../kind.ts';
import { VM_SET_COMMANDS } from './commands.ts';
import { checkSets } from './invariants.ts';
import {
  applyVmSetCreate,
  applyVmSetDelete,
  applyVmSetRollback,
  applyVmSetRun,
  applyVmSetScale,
  applyVmSetUpdate,
} from './set.ts';
import { applyVmSetStep } from './step.ts';

export const VM_SET = kind({
  commands: VM_SET_COMMANDS,
  rules: {
    vmSetCreate: { since: 2, needs: 'write', apply: applyVmSetCreate },
    vmSetScale: { since: 2, needs: 'write', apply: applyVmSetScale },
    vmSetUpdate: { since: 2, needs: 'write', apply: applyVmSetUpdate },
    vmSetRollback: { since: 2, needs: 'write', apply: applyVmSetRollback },
    vmSetRun: { since: 2, needs: 'operate', apply: applyVmSetRun },
    vmSetDelete: { since: 2, needs: 'write', apply: applyVmSetDelete },
    vmSetStep: { since: 2, needs: 'server', apply: applyVmSetStep },
  },
  invariants: { all: checkSets },
});
