/** Planted bugs of the snapshots of volumes: taken at the wrong moment, restored wrongly, lost, or left over. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which users work with snapshots. */
const SNAPSHOTS = { workload: 'snapshots', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;

/** The planted bugs of the snapshots of volumes. */
export const VOLUME_SNAPSHOT_MUTATIONS: readonly Mutation[] = [
  bug(
    'guest-not-paused',
    'a host does not pause the guest while it takes a snapshot',
    { budget: 40, ...SNAPSHOTS },
    { find: '...(vm === undefined ? {} : { vm }),\n    ...(quiesce', replace: '...(quiesce' },
  ),
  bug(
    'part-counts-as-whole',
    'a host reports a snapshot that it has only begun to fetch',
    { budget: 40, ...SNAPSHOTS },
    { find: '} else if (found?.isWhole === true) {', replace: '} else if (found !== undefined) {' },
  ),
  bug(
    'fetched-snapshot-dropped',
    'a host keeps only the snapshots that it has taken or must fetch',
    { budget: 40, ...SNAPSHOTS },
    {
      find: 'return holderRecord(state, snapshot, hostId) !== undefined ||',
      replace: 'return snapshot.hostId === hostId ||',
    },
  ),
  bug(
    'released-before-it-arrives',
    'the old host of a volume gives up its snapshots before the new one has them',
    { budget: 40, ...SNAPSHOTS },
    { find: 'wanted.every((hostId) => holds(snapshot, hostId) && state.host(hostId) !== undefined) &&', replace: '' },
  ),
  bug(
    'snapshot-stays-behind',
    'snapshots do not follow their volume to another host',
    { budget: 40, ...SNAPSHOTS },
    { find: '      return [volume.place?.hostId];', replace: '      return [snapshot.hostId];' },
  ),
  bug(
    'restore-ends-the-line',
    'a restored volume does not have the snapshots of the old volume',
    { budget: 40, ...SNAPSHOTS },
    { find: 'line: part.line,', replace: 'line: volumeUid(index, position),' },
  ),
  bug(
    'restored-empty',
    'a host creates an empty image for a restored volume',
    { budget: 40, ...SNAPSHOTS },
    {
      find: "{ type: 'restore', volume: hostVolume(volume), from, ...(mayUseUp && { mayUseUp }) }",
      replace: "{ type: 'create', volume: hostVolume(volume) }",
    },
  ),
  bug(
    'pending-counts-for-retention',
    'retention counts a snapshot that has not been taken yet',
    { budget: 40, ...SNAPSHOTS },
    { find: '...retained(retention, taken)]', replace: '...retained(retention, all)]' },
  ),
  bug(
    'leftovers-stay',
    'a host keeps the snapshots that the log has deleted',
    { budget: 40, ...SNAPSHOTS },
    {
      find: 'running.has(id) || found !== undefined;',
      replace: 'running.has(id) || (found !== undefined && snapshot !== undefined);',
    },
  ),
  bug(
    'full-copies-unasked',
    'schedules, replicas and moves copy a running VM in full',
    { budget: 40, ...SNAPSHOTS },
    {
      find: 'purposeProblem(state, subject, volume, runs)',
      replace: "purposeProblem(state, { ...subject, purpose: 'user' }, volume, runs)",
    },
  ),
  bug(
    'growth-only-reported',
    'a host reports that a volume has grown, and leaves its image alone',
    { budget: 40, ...SNAPSHOTS },
    {
      find: 'const { sizeMib, growing } = volume;\n  if (has < sizeMib) actions',
      replace: 'const { sizeMib, growing } = volume;\n  if (has < sizeMib && vm === undefined) actions',
    },
  ),
];
