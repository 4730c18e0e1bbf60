/** Registers the commands about follows with the state machine. */
import { kind } from '../kind.ts';
import { applyFollowBuilt } from './builds.ts';
import { FOLLOW_COMMANDS } from './commands.ts';
import {
  applyFollowApprove,
  applyFollowCreate,
  applyFollowDelete,
  applyFollowPause,
  applyFollowResume,
  applyFollowSet,
  onFollow,
} from './follow.ts';
import { applyFollowControl, applyFollowSystem } from './progress.ts';

/** Follows. Their own requests are commands of other kinds; see `requests.ts`. */
export const FOLLOW = kind({
  commands: FOLLOW_COMMANDS,
  rules: {
    followCreate: { since: 7, needs: 'govern', apply: applyFollowCreate },
    followSet: { since: 7, needs: 'govern', apply: onFollow(applyFollowSet) },
    followDelete: { since: 7, needs: 'govern', apply: onFollow(applyFollowDelete) },
    followPause: { since: 7, needs: 'govern', apply: onFollow(applyFollowPause) },
    followResume: { since: 7, needs: 'govern', apply: onFollow(applyFollowResume) },
    followApprove: { since: 7, needs: 'govern', apply: onFollow(applyFollowApprove) },
    followControl: { since: 7, needs: 'server', apply: applyFollowControl },
    followSystem: { since: 7, needs: 'host', apply: applyFollowSystem },
    followBuilt: { since: 8, needs: 'host', apply: applyFollowBuilt },
  },
});
