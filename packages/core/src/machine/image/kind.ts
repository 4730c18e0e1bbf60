/** Registers the commands about images with the state machine. */
import { kind } from '../kind.ts';
import { IMAGE_COMMANDS } from './commands.ts';
import { applyAssign, applyFailed, applyHeld, applyLacking, applyMade, applyUnassign } from './copies.ts';
import { applyImageCreate, applyImageDelete } from './image.ts';
import { checkImageStep, checkImages } from './invariants.ts';

export const IMAGE = kind({
  commands: IMAGE_COMMANDS,
  rules: {
    imageCreate: { needs: 'write', apply: applyImageCreate },
    imageDelete: { needs: 'write', apply: applyImageDelete },
    imageAssign: { needs: 'server', apply: applyAssign },
    imageUnassign: { needs: 'server', apply: applyUnassign },
    imageLacking: { needs: 'host', apply: applyLacking },
    imageMade: { needs: 'host', apply: applyMade },
    imageFailed: { needs: 'host', apply: applyFailed },
    imageHeld: { needs: 'host', apply: applyHeld },
  },
  invariants: { all: checkImages, step: checkImageStep },
});
