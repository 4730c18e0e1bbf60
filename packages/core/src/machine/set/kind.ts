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
    vmSetCreate: { needs: 'write', apply: applyVmSetCreate },
    vmSetScale: { needs: 'write', apply: applyVmSetScale },
    vmSetUpdate: { needs: 'write', apply: applyVmSetUpdate },
    vmSetRollback: { needs: 'write', apply: applyVmSetRollback },
    vmSetRun: { needs: 'operate', apply: applyVmSetRun },
    vmSetDelete: { needs: 'write', apply: applyVmSetDelete },
    vmSetStep: { needs: 'server', apply: applyVmSetStep },
  },
  invariants: { all: checkSets },
});
