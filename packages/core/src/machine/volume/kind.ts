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
  commands: VOLUME_COMMANDS,
  rules: {
    volumesCreated: { needs: 'host', apply: applyVolumesCreated },
    volumeReport: { needs: 'host', apply: applyVolumeReport },
    vmDataFound: { needs: 'host', apply: applyVmDataFound },
    vmChangesLost: { needs: 'host', apply: applyVmChangesLost },
    vmResolveVolumes: { needs: 'write', apply: applyVmResolveVolumes },
    volumeRemoved: { needs: 'host', apply: applyVolumeRemoved },
    volumeDelete: { needs: 'write', apply: applyVolumeDelete },
    volumeRecreate: { needs: 'write', apply: applyVolumeRecreate },
    volumeAttach: { needs: 'write', apply: applyVolumeAttach },
    volumeCreate: { needs: 'write', apply: applyVolumeCreate },
    volumeCreateDetached: { needs: 'write', apply: applyVolumeCreateDetached },
    volumeDetach: { needs: 'write', apply: applyVolumeDetach },
    volumeMove: { needs: 'operate', apply: applyVolumeMove },
    volumeMoveCancel: { needs: 'operate', apply: applyVolumeMoveCancel },
    volumeMoveCopying: { needs: 'host', apply: applyVolumeMoveCopying },
    volumeMoveCopied: { needs: 'host', apply: applyVolumeMoveCopied },
    volumePoolMove: { needs: 'operate', apply: applyVolumePoolMove },
    volumePoolCopy: { needs: 'host', apply: applyVolumePoolCopy },
    volumePoolMoved: { needs: 'host', apply: applyVolumePoolMoved },
    vmAdoptVolumes: { needs: 'write', apply: applyVmAdoptVolumes },
    vmVolumesTransferred: { needs: 'host', apply: applyVmVolumesTransferred },
    volumeGrow: { needs: 'write', apply: applyVolumeGrow },
    volumeSet: { needs: 'write', apply: applyVolumeSet },
    volumeRestored: { needs: 'host', apply: applyVolumeRestored },
    volumeGrown: { needs: 'host', apply: applyVolumeGrown },
  },
  invariants: { all: checkVolumes },
});
