/** Registers the commands about mirrors with the state machine. */

import { kind } from '../kind.ts';
import { MIRROR_COMMANDS } from './commands.ts';
import { applyMirrorCompared } from './compared.ts';
import { applyMirrorContent } from './content.ts';
import { checkMirrors } from './invariants.ts';
import {
  applyMirrorBehind,
  applyMirrorInSync,
  applyMirrorOpened,
  applyMirrorRemoved,
  applyMirrorReport,
} from './mirror.ts';
import { applyMirrorPair } from './pair.ts';
import { applyVolumeReplacePeer } from './replace-peer.ts';

/** Mirrors of volumes, by DRBD or in Ceph. */
export const MIRROR = kind({
  commands: MIRROR_COMMANDS,
  rules: {
    mirrorPair: { needs: 'host', apply: applyMirrorPair },
    volumeReplacePeer: { needs: 'operate', apply: applyVolumeReplacePeer },
    mirrorReport: { needs: 'host', apply: applyMirrorReport },
    mirrorBehind: { needs: 'host', apply: applyMirrorBehind },
    mirrorInSync: { needs: 'host', apply: applyMirrorInSync },
    mirrorOpened: { needs: 'host', apply: applyMirrorOpened },
    mirrorContent: { needs: 'host', apply: applyMirrorContent },
    mirrorCompared: { needs: 'host', apply: applyMirrorCompared },
    mirrorRemoved: { needs: 'host', apply: applyMirrorRemoved },
  },
  invariants: { all: checkMirrors },
});
