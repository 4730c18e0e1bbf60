/** Planted bugs of live migrations on mirrors, of their growth, and of changes of their peers. */
import { bug, type Mutation } from './mutation.ts';

const LIVE = { workload: 'mirror-live', profile: 'calm', budget: 60, hosts: 3, durationMs: 30_000 } as const;
const CHANGES = { ...LIVE, workload: 'mirror-changes', durationMs: 40_000 } as const;

/** The planted bugs of mirrors that move or change. */
export const MIRROR_MOVE_MUTATIONS: readonly Mutation[] = [
  bug(
    'handed-to-peer-behind',
    'a guest is handed over to a peer that has fallen behind during the move',
    LIVE,
    { find: 'isSame ? target && mirrorObstacle(vm, target)', replace: 'isSame ? undefined' },
    {
      find: "mirror.peer.inSync ? undefined : 'behind'",
      replace: "mirror.peer.inSync || pool === 'drbd' ? undefined : 'behind'",
    },
  ),
  bug(
    'receiver-shuts-source-out',
    'the target of a move shuts out the client of Ceph that still runs the guest',
    LIVE,
    {
      find: 'open(known, incoming, formerClient)',
      replace: 'open(known, incoming, opened?.client)',
    },
  ),
  bug(
    'source-client-forgotten',
    'a hand-over forgets the client of Ceph that its source had',
    { ...LIVE, budget: 150 },
    {
      find: 'const formerClient = mirror.opened?.client;',
      replace: 'const formerClient = undefined;',
    },
  ),
  bug('two-primaries-stay-allowed', 'DRBD allows two primaries after a move too', LIVE, {
    find: "isMovingLive(resource) ? undefined : { work: { type: 'forbidSecond' } }",
    replace: 'undefined',
  }),
  bug('mapped-again-under-guest', 'the target maps an image again after the hand-over, to shut the source out', LIVE, {
    find: 'found.epoch !== epoch)',
    replace:
      'found.epoch !== epoch || (opened?.client === found.client && epoch < known.place.since && formerClient && !found.shutOut))',
    file: 'host/mirrors/rbd-step',
  }),
  bug('receiver-stays-primary', 'the target of a move that was given up stays primary', LIVE, {
    file: 'host/mirrors/drbd-step',
    find: "if (found.isOpen) return { work: { type: 'close', isTakenOver: true } };",
    replace:
      "if (found.isOpen) return found.epoch > recordedEpoch(resource) ? {} : { work: { type: 'close', isTakenOver: true } };",
  }),
  bug('mirror-grown-too-early', 'a mirror counts as grown once the image of its owner has', CHANGES, {
    find: 'if ((found.sizeMib ?? 0) >= sizeMib)',
    replace: 'if (!isSmall)',
  }),
  bug('former-peer-forgotten', 'a replaced peer keeps its image for ever', CHANGES, {
    find: '...(formerPeers.length > 0 && { formerPeers }),',
    replace: '',
  }),
];
