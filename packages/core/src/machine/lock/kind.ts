/** Registers the commands about locks with the state machine. */
import { kind } from '../kind.ts';
import { LOCK_COMMANDS } from './commands.ts';
import { checkLockStep, checkLocks } from './invariants.ts';
import { applyLockAcquire, applyLockBreak, applyLockExpire, applyLockRelease, applyLockRenew } from './lock.ts';

export const LOCK = kind({
  commands: LOCK_COMMANDS,
  rules: {
    lockAcquire: { needs: 'operate', apply: applyLockAcquire },
    lockRenew: { needs: 'operate', apply: applyLockRenew },
    lockRelease: { needs: 'operate', apply: applyLockRelease },
    lockBreak: { needs: 'govern', apply: applyLockBreak },
    lockExpire: { needs: 'server', apply: applyLockExpire },
  },
  invariants: { all: checkLocks, step: checkLockStep },
});
