/** Registers the commands about locks with the state machine. */
import { kind } from '../kind.ts';
import { LOCK_COMMANDS } from './commands.ts';
import { checkLockStep, checkLocks } from './invariants.ts';
import { applyLockAcquire, applyLockBreak, applyLockExpire, applyLockRelease, applyLockRenew } from './lock.ts';

export const LOCK = kind({
  commands: LOCK_COMMANDS,
  rules: {
    lockAcquire: { since: 1, needs: 'operate', apply: applyLockAcquire },
    lockRenew: { since: 1, needs: 'operate', apply: applyLockRenew },
    lockRelease: { since: 1, needs: 'operate', apply: applyLockRelease },
    lockBreak: { since: 1, needs: 'govern', apply: applyLockBreak },
    lockExpire: { since: 1, needs: 'server', apply: applyLockExpire },
  },
  invariants: { all: checkLocks, step: checkLockStep },
});
