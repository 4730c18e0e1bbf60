/** Registers the commands, rules and invariants of rollouts. */
import { kind } from '../kind.ts';
import { ROLLOUT_COMMANDS } from './commands.ts';
import { checkRolloutStep, checkRollouts } from './invariants.ts';
import { applyRolloutControl, applyRolloutReport } from './progress.ts';
import { applyRolloutCreate, applyRolloutSet } from './rollout.ts';

export const ROLLOUT = kind({
  commands: ROLLOUT_COMMANDS,
  rules: {
    rolloutCreate: { needs: 'govern', apply: applyRolloutCreate },
    rolloutSet: { needs: 'govern', apply: applyRolloutSet },
    rolloutReport: { needs: 'host', apply: applyRolloutReport },
    rolloutControl: { needs: 'server', apply: applyRolloutControl },
  },
  invariants: { all: checkRollouts, step: checkRolloutStep },
});
