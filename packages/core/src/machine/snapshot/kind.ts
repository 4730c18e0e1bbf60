/** Registers the commands, rules and invariants of snapshots and replicas. */

import { kind } from '../kind.ts';
import { SNAPSHOT_COMMANDS } from './commands.ts';
import { applyVmReplicate, applyVmUseReplica } from './failover.ts';
import { checkSnapshots } from './invariants.ts';
import { applySnapshotUnchanged } from './renewal.ts';
import { applySnapshotDue, applyVmSnapshot, applyVolumeSnapshot } from './request.ts';
import { applyVmRestore, applyVmStoppedForRestore, applyVolumeRestore } from './restore-running.ts';
import {
  applySnapshotDelete,
  applySnapshotExpire,
  applySnapshotFailed,
  applySnapshotFetched,
  applySnapshotSeen,
  applySnapshotSpread,
  applySnapshotTaken,
} from './snapshot.ts';

export const SNAPSHOT = kind({
  commands: SNAPSHOT_COMMANDS,
  rules: {
    volumeSnapshot: { needs: 'write', apply: applyVolumeSnapshot },
    vmSnapshot: { needs: 'write', apply: applyVmSnapshot },
    snapshotDelete: { needs: 'write', apply: applySnapshotDelete },
    volumeRestore: { needs: 'write', apply: applyVolumeRestore },
    vmRestore: { needs: 'write', apply: applyVmRestore },
    vmStoppedForRestore: { needs: 'host', apply: applyVmStoppedForRestore },
    vmUseReplica: { needs: 'write', apply: applyVmUseReplica },
    vmReplicate: { needs: 'server', apply: applyVmReplicate },
    snapshotDue: { needs: 'server', apply: applySnapshotDue },
    snapshotExpire: { needs: 'server', apply: applySnapshotExpire },
    snapshotSpread: { needs: 'server', apply: applySnapshotSpread },
    snapshotTaken: { needs: 'host', apply: applySnapshotTaken },
    snapshotUnchanged: { since: 9, needs: 'host', apply: applySnapshotUnchanged },
    snapshotFailed: { needs: 'host', apply: applySnapshotFailed },
    snapshotFetched: { needs: 'host', apply: applySnapshotFetched },
    snapshotSeen: { needs: 'host', apply: applySnapshotSeen },
  },
  invariants: { all: checkSnapshots },
});
