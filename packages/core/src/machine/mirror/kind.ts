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
    mirrorPair: { since: 5, needs: 'host', apply: applyMirrorPair },
    volumeReplacePeer: { since: 7, needs: 'operate', apply: applyVolumeReplacePeer },
    mirrorReport: { since: 5, needs: 'host', apply: applyMirrorReport },
    mirrorBehind: { since: 5, needs: 'host', apply: applyMirrorBehind },
    mirrorInSync: { since: 5, needs: 'host', apply: applyMirrorInSync },
    mirrorOpened: { since: 5, needs: 'host', apply: applyMirrorOpened },
    mirrorContent: { since: 7, needs: 'host', apply: applyMirrorContent },
    mirrorCompared: { since: 8, needs: 'host', apply: applyMirrorCompared },
    mirrorRemoved: { since: 5, needs: 'host', apply: applyMirrorRemoved },
  },
  invariants: { all: checkMirrors },
});
