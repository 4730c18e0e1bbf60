/** Registers the commands, rules and invariants of projects and their quotas. */
import { kind } from '../kind.ts';
import { PROJECT_COMMANDS } from './commands.ts';
import { checkProjectStep, checkProjects } from './invariants.ts';
import { applyProjectCreate, applyProjectDelete, applyProjectSet } from './project.ts';

export const PROJECT = kind({
  commands: PROJECT_COMMANDS,
  rules: {
    projectCreate: { needs: 'govern', apply: applyProjectCreate },
    projectSet: { needs: 'govern', apply: applyProjectSet },
    projectDelete: { needs: 'govern', apply: applyProjectDelete },
  },
  invariants: { all: checkProjects, step: checkProjectStep },
});
