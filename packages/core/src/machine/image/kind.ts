/** Registers the commands about images with the state machine. */
import { kind } from '../kind.ts';
import { IMAGE_COMMANDS } from './commands.ts';
import { applyAssign, applyFailed, applyHeld, applyLacking, applyMade, applyUnassign } from './copies.ts';
import { applyImageCreate, applyImageDelete } from './image.ts';
import { checkImageStep, checkImages } from './invariants.ts';

export const IMAGE = kind({
  commands: IMAGE_COMMANDS,
  rules: {
    imageCreate: { since: 6, needs: 'write', apply: applyImageCreate },
    imageDelete: { since: 6, needs: 'write', apply: applyImageDelete },
    imageAssign: { since: 6, needs: 'server', apply: applyAssign },
    imageUnassign: { since: 6, needs: 'server', apply: applyUnassign },
    imageLacking: { since: 6, needs: 'host', apply: applyLacking },
    imageMade: { since: 6, needs: 'host', apply: applyMade },
    imageFailed: { since: 6, needs: 'host', apply: applyFailed },
    imageHeld: { since: 6, needs: 'host', apply: applyHeld },
  },
  invariants: { all: checkImages, step: checkImageStep },
});
