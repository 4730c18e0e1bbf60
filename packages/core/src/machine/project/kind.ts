/** Registers the commands, rules and invariants of projects and their quotas. */
import { kind } from '../kind.ts';
import { PROJECT_COMMANDS } from './commands.ts';
import { checkProjectStep, checkProjects } from './invariants.ts';
import { applyProjectCreate, applyProjectDelete, applyProjectSet } from './project.ts';

export const PROJECT = kind({
  commands: PROJECT_COMMANDS,
  rules: {
    projectCreate: { since: 2, needs: 'govern', apply: applyProjectCreate },
    projectSet: { since: 2, needs: 'govern', apply: applyProjectSet },
    projectDelete: { since: 2, needs: 'govern', apply: applyProjectDelete },
  },
  invariants: { all: checkProjects, step: checkProjectStep },
});
