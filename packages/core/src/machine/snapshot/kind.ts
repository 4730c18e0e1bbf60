/** Registers the commands, rules and invariants of snapshots and replicas. */
import { kind } from '../kind.ts';
import { SNAPSHOT_COMMANDS } from './commands.ts';
import { applyVmReplicate, applyVmUseReplica } from './failover.ts';
import { checkSnapshots } from './invariants.ts';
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
    volumeSnapshot: { since: 5, needs: 'write', apply: applyVolumeSnapshot },
    vmSnapshot: { since: 5, needs: 'write', apply: applyVmSnapshot },
    snapshotDelete: { since: 5, needs: 'write', apply: applySnapshotDelete },
    volumeRestore: { since: 5, needs: 'write', apply: applyVolumeRestore },
    vmRestore: { since: 5, needs: 'write', apply: applyVmRestore },
    vmStoppedForRestore: { since: 8, needs: 'host', apply: applyVmStoppedForRestore },
    vmUseReplica: { since: 5, needs: 'write', apply: applyVmUseReplica },
    vmReplicate: { since: 5, needs: 'server', apply: applyVmReplicate },
    snapshotDue: { since: 5, needs: 'server', apply: applySnapshotDue },
    snapshotExpire: { since: 5, needs: 'server', apply: applySnapshotExpire },
    snapshotSpread: { since: 5, needs: 'server', apply: applySnapshotSpread },
    snapshotTaken: { since: 5, needs: 'host', apply: applySnapshotTaken },
    snapshotFailed: { since: 5, needs: 'host', apply: applySnapshotFailed },
    snapshotFetched: { since: 5, needs: 'host', apply: applySnapshotFetched },
    snapshotSeen: { since: 5, needs: 'host', apply: applySnapshotSeen },
  },
  invariants: { all: checkSnapshots },
});
