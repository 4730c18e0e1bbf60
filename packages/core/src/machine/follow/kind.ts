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
    followCreate: { needs: 'govern', apply: applyFollowCreate },
    followSet: { needs: 'govern', apply: onFollow(applyFollowSet) },
    followDelete: { needs: 'govern', apply: onFollow(applyFollowDelete) },
    followPause: { needs: 'govern', apply: onFollow(applyFollowPause) },
    followResume: { needs: 'govern', apply: onFollow(applyFollowResume) },
    followApprove: { needs: 'govern', apply: onFollow(applyFollowApprove) },
    followControl: { needs: 'server', apply: applyFollowControl },
    followSystem: { needs: 'host', apply: applyFollowSystem },
    followBuilt: { needs: 'host', apply: applyFollowBuilt },
  },
});
