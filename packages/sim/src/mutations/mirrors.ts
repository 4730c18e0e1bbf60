/** Planted bugs of mirrors. */
import { proposedTypes } from '../world/mirrors/late-reports.ts';
import type { Tampering } from '../world/tampering.ts';
import type { Mutation } from './mutation.ts';

const DRBD = { workload: 'drbd', profile: 'calm', budget: 60, hosts: 3, durationMs: 45_000 } as const;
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
  {
    ...{ name: 'peer-behind-takes-over', summary: 'a peer that is behind takes over', ...DRBD },
    rewrites: [{ find: ' && mirror.peer.inSync)', replace: ')' }],
  },
  {
    ...{ name: 'alone-before-the-log', summary: 'a primary goes on alone before the log knows', ...DRBD },
    rewrites: [{ find: 'if (known.mirror.granted === ask) return', replace: 'return' }],
  },
  {
    ...{ name: 'late-in-sync-counts', summary: 'a late report declares the peer in sync', ...DRBD, budget: 200 },
    rewrites: [{ find: ' || found.mirror.revision !== command.revision', replace: '' }],
  },
  {
    ...{ name: 'owner-discards', summary: 'the owner offers to lose a split brain', ...DRBD },
    rewrites: [{ find: "type: 'connect', discards: false", replace: "type: 'connect', discards: true" }],
  },
  {
    ...{ name: 'filled-from-behind', summary: 'a lost image is filled from a peer that is behind', ...DRBD },
    rewrites: [{ find: '!volume.created || inSync', replace: 'true' }],
  },
  {
    ...{ name: 'former-primary-frozen', summary: 'a host that was taken over stays frozen', ...DRBD },
    rewrites: [{ file: 'host/mirrors/drbd-step', find: 'isTakenOver: true', replace: 'isTakenOver: false' }],
  },
  {
    ...{ name: 'former-client-writes', summary: 'the former client of Ceph is not shut out', ...CEPH },
    rewrites: [{ file: 'host/mirrors/rbd-step', find: ', ...former }', replace: ' }' }],
  },
  {
    ...{ name: 'client-not-recorded', summary: 'a guest starts before its client of Ceph is recorded', ...CEPH },
    ...{ make: lostOpenings, hosts: 5 },
    rewrites: [{ file: 'host/mirrors/gate', find: 'isRecorded(known, found)', replace: 'volume.created' }],
  },
  {
    ...{ name: 'filled-image-unstamped', summary: 'an image that the peer has filled counts as old', ...DRBD },
    rewrites: [{ find: "{ work: { type: 'stamp', epoch }, ...step }", replace: 'step' }],
  },
  {
    ...{ name: 'deleted-image-mapped', summary: 'a host that was away keeps a deleted image mapped', ...CEPH },
    budget: 150,
    rewrites: [{ find: 'actions: closeForgotten(input)', replace: 'actions: []' }],
  },
  {
    ...{ name: 'mirrored-guest-frozen', summary: 'the switch only freezes a guest on a mirror', ...DRBD },
    rewrites: [{ file: 'model/frozen', find: '({ mirror }) => mirror === undefined', replace: '() => true' }],
  },
  {
    ...{ name: 'mirrored-guest-unfenced', summary: 'a guest on a mirror runs on without a lease', ...CEPH },
    rewrites: [
      {
        file: 'host/vm/want',
        find: 'fenced: isFenced(spec)',
        replace: 'fenced: isFenced(spec) && !volumes[0]?.mirror',
      },
    ],
  },
  {
    ...{ name: 'takeover-within-lease', summary: 'a mirror is taken from a silent host within its lease', ...DRBD },
    rewrites: [
      {
        find: 'const endsMs = this.endsMs(state, id);\n      if (restarting',
        replace:
          "const endsMs = !reachable && state.table('mirror').size > 0 ? 0 : this.endsMs(state, id);\n      if (restarting",
      },
    ],
  },
];
