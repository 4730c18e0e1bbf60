/** Registers the commands about deploys with the state machine. A deploy is a part of its host's record. */
import { kind } from '../kind.ts';
import { DEPLOY_COMMANDS } from './commands.ts';
import { applyDeployBegin, applyDeployEnd, applyDeployForget, applyDeployResume } from './deploy.ts';

/** Deploys. A confined host has none, because it may apply no collection. */
export const DEPLOY = kind({
  commands: DEPLOY_COMMANDS,
  rules: {
    deployBegin: { since: 9, needs: 'server', apply: applyDeployBegin },
    deployEnd: { since: 9, needs: 'server', apply: applyDeployEnd },
    deployResume: { since: 9, needs: 'server', apply: applyDeployResume },
    deployForget: { since: 9, needs: 'govern', apply: applyDeployForget },
  },
});
