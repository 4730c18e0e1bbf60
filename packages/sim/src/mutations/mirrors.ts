/** Planted bugs of mirrors. */
import { proposedTypes } from '../world/mirrors/late-reports.ts';
import type { Tampering } from '../world/tampering.ts';
import { bug, type Mutation } from './mutation.ts';

const DRBD = { workload: 'drbd', profile: 'calm', budget: 60, hosts: 3, durationMs: 45_000 } as const;
const DAMAGE = { ...DRBD, workload: 'mirror-damage' } as const;
const CEPH = { ...DRBD, workload: 'ceph' } as const;

/** No defect: the first reports of openings are lost, so that a host can fail before the log has its client. */
function lostOpenings(): Tampering {
  let left = 40;
  return {
    input: (_host, input) =>
      input.type === 'received' && proposedTypes(input.message).includes('mirrorOpened') && left-- > 0 ? [] : [input],
  };
}

/** The planted bugs of mirrors. */
export const MIRROR_MUTATIONS: readonly Mutation[] = [
  bug('peer-behind-takes-over', 'a peer that is behind takes over', DRBD, {
    find: "mirror.peer.inSync ? undefined : 'behind'",
    replace: 'undefined',
  }),
  bug('alone-before-the-log', 'a primary goes on alone before the log knows', DRBD, {
    find: 'if (known.mirror.granted === ask) return',
    replace: 'return',
  }),
  bug(
    'late-in-sync-counts',
    'a late report declares the peer in sync',
    { ...DRBD, budget: 200 },
    { find: ' || found.mirror.revision !== command.revision', replace: '' },
  ),
  bug('owner-discards', 'the owner offers to lose a split brain', DRBD, {
    find: "type: 'connect', discards: false",
    replace: "type: 'connect', discards: true",
  }),
  bug('filled-from-behind', 'a lost image is filled from a peer that is behind', DRBD, {
    find: '!volume.created || inSync',
    replace: 'true',
  }),
  bug('former-primary-frozen', 'a host that was taken over stays frozen', DRBD, {
    file: 'host/mirrors/drbd-step',
    find: 'isTakenOver: true',
    replace: 'isTakenOver: false',
  }),
  bug('failed-comparison-counts', 'a part that DRBD has not begun to compare counts as compared', DAMAGE, {
    find: 'if (isStarted) return;',
    replace: 'return;',
  }),
  bug('differing-peer-in-sync', 'a peer with a difference is in sync before its repair', DAMAGE, {
    find: 'return hasMarks ? undefined :',
    replace: 'return false ? undefined :',
  }),
  bug('difference-untold', 'a difference between two images is no warning', DAMAGE, {
    find: ', ...comparisonProblems(state, wallMs)]',
    replace: ']',
  }),
  bug('difference-unrepaired', 'a difference between two images is never repaired', DAMAGE, {
    find: "return { work: { type: 'repair' } }",
    replace: 'return {}',
  }),
  bug('former-client-writes', 'the former client of Ceph is not shut out', CEPH, {
    file: 'host/mirrors/rbd-step',
    find: 'opened?.client, formerClient)',
    replace: 'formerClient)',
  }),
  bug(
    'client-not-recorded',
    'a guest starts before its client of Ceph is recorded',
    { ...CEPH, make: lostOpenings, hosts: 5 },
    { file: 'host/mirrors/start-blocker', find: 'isRecorded(known, found)', replace: 'volume.created' },
  ),
  bug('lost-write-unnoticed', 'an image that has lost a write is attached again below its guest', DAMAGE, {
    find: 'if (drbd.hasLostWrites === true) return stepAfterLoss(known);',
    replace: '',
  }),
  bug('filled-image-unstamped', 'an image that the peer has filled counts as old', DRBD, {
    find: "{ work: { type: 'stamp', epoch }, ...step }",
    replace: 'step',
  }),
  bug(
    'deleted-image-mapped',
    'a host that was away keeps a deleted image mapped',
    { ...CEPH, budget: 150 },
    { find: 'actions: closeForgotten(input)', replace: 'actions: []' },
  ),
  bug('mirrored-guest-unfenced', 'a guest on a mirror runs on without a lease', CEPH, {
    file: 'host/vm/want',
    find: 'fenced: isWatched(vm)',
    replace: 'fenced: isWatched(vm) && !volumes[0]?.mirror',
  }),
  bug('takeover-within-lease', 'a mirror is taken from a silent host within its lease', DRBD, {
    find: 'const endsMs = this.endsMs(state, id);\n      if (restarting',
    replace:
      "const endsMs = !reachable && state.table('mirror').size > 0 ? 0 : this.endsMs(state, id);\n      if (restarting",
  }),
];
