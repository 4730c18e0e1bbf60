/** Registers the commands, rules and invariants of volumes, with and without a VM. */

import { kind } from '../kind.ts';
import { applyVolumeAttach, applyVolumeCreate, applyVolumeDetach } from './attach.ts';
import { VOLUME_COMMANDS } from './commands.ts';
import { applyVmChangesLost, applyVmResolveVolumes } from './found.ts';
import { checkVolumes } from './invariants.ts';
import { applyVolumeMove, applyVolumeMoveCancel, applyVolumeMoveCopied, applyVolumeMoveCopying } from './move.ts';
import { applyVolumePoolCopy, applyVolumePoolMove, applyVolumePoolMoved } from './pool-move.ts';
import { applyVolumeGrow, applyVolumeGrown, applyVolumeRestored, applyVolumeSet } from './settings.ts';
import { applyVolumeCreateDetached } from './standalone.ts';
import { applyVmAdoptVolumes, applyVmVolumesTransferred } from './transfer.ts';
import {
  applyVmDataFound,
  applyVolumeDelete,
  applyVolumeRecreate,
  applyVolumeRemoved,
  applyVolumeReport,
  applyVolumesCreated,
} from './volume.ts';

export const VOLUME = kind({
  /**
   * In `rules`, `since` is the first command format that has the command. `needs` says who may propose it: a `host`
   * about itself, or a user with that group of actions.
   */
  commands: VOLUME_COMMANDS,
  rules: {
    volumesCreated: { since: 2, needs: 'host', apply: applyVolumesCreated },
    volumeReport: { since: 2, needs: 'host', apply: applyVolumeReport },
    vmDataFound: { since: 3, needs: 'host', apply: applyVmDataFound },
    vmChangesLost: { since: 7, needs: 'host', apply: applyVmChangesLost },
    vmResolveVolumes: { since: 7, needs: 'write', apply: applyVmResolveVolumes },
    volumeRemoved: { since: 2, needs: 'host', apply: applyVolumeRemoved },
    volumeDelete: { since: 2, needs: 'write', apply: applyVolumeDelete },
    volumeRecreate: { since: 2, needs: 'write', apply: applyVolumeRecreate },
    volumeAttach: { since: 2, needs: 'write', apply: applyVolumeAttach },
    volumeCreate: { since: 2, needs: 'write', apply: applyVolumeCreate },
    volumeCreateDetached: { since: 6, needs: 'write', apply: applyVolumeCreateDetached },
    volumeDetach: { since: 2, needs: 'write', apply: applyVolumeDetach },
    volumeMove: { since: 2, needs: 'operate', apply: applyVolumeMove },
    volumeMoveCancel: { since: 2, needs: 'operate', apply: applyVolumeMoveCancel },
    volumeMoveCopying: { since: 2, needs: 'host', apply: applyVolumeMoveCopying },
    volumeMoveCopied: { since: 2, needs: 'host', apply: applyVolumeMoveCopied },
    volumePoolMove: { since: 8, needs: 'operate', apply: applyVolumePoolMove },
    volumePoolCopy: { since: 8, needs: 'host', apply: applyVolumePoolCopy },
    volumePoolMoved: { since: 8, needs: 'host', apply: applyVolumePoolMoved },
    vmAdoptVolumes: { since: 8, needs: 'write', apply: applyVmAdoptVolumes },
    vmVolumesTransferred: { since: 8, needs: 'host', apply: applyVmVolumesTransferred },
    volumeGrow: { since: 5, needs: 'write', apply: applyVolumeGrow },
    volumeSet: { since: 5, needs: 'write', apply: applyVolumeSet },
    volumeRestored: { since: 5, needs: 'host', apply: applyVolumeRestored },
    volumeGrown: { since: 5, needs: 'host', apply: applyVolumeGrown },
  },
  invariants: { all: checkVolumes },
});
