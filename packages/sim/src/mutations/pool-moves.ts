/** Planted bugs of volumes that move to another pool. */
import { goingOn } from './activities.ts';
import { bug, type Mutation } from './mutation.ts';

const MOVES = { workload: 'pool-moves', profile: 'calm', hosts: 3, durationMs: 30_000 } as const;

/** The planted bugs of moves between pools. */
export const POOL_MOVE_MUTATIONS: readonly Mutation[] = [
  bug(
    'switches-without-leave',
    'a host switches a volume to its new pool before the log has allowed it',
    { budget: 20, ...MOVES },
    {
      find: "input.isCopied(uid, move.index)) return { news: 'whole' };",
      replace:
        "input.isCopied(uid, move.index)) return { type: 'switch', volume: hostVolume(volume), move: move.index, ...writer };",
    },
  ),
  bug(
    'switch-is-cancelled',
    'a user can cancel a move whose host may have switched already',
    { budget: 20, ...MOVES },
    { find: "if (step === 'copy' || place === undefined) {", replace: 'if (step !== undefined) {' },
  ),
  bug(
    'starts-during-switch',
    'a VM starts while its volume may be in another pool',
    { budget: 30, ...MOVES },
    { find: "arrived ?? (poolMove?.step === 'switch' ? poolMove : {});", replace: 'arrived ?? {};' },
  ),
  bug(
    'unseen-pool-has-no-switch',
    'a host takes a pool that it cannot read for one without the volume',
    { budget: 30, ...MOVES },
    {
      find: 'if (input.isRunning(uid) || poolProblem(input, move.pool) !== undefined) return undefined;',
      replace: 'if (input.isRunning(uid)) return undefined;',
    },
  ),
  bug(
    'copies-running-guest-at-rest',
    'a host copies the volume of a running guest as if nobody wrote to it',
    { budget: 20, ...MOVES },
    { find: 'return { guest: { name: user.name, isCached:', replace: 'return { other: { name: user.name, isCached:' },
  ),
  bug(
    'snapshot-during-pool-move',
    'a snapshot is requested of an image that its volume is leaving',
    { budget: 30, ...MOVES },
    goingOn('snapshot', 'poolMove'),
    goingOn('stoppedSnapshot', 'poolMove'),
  ),
  bug(
    'old-pool-keeps-image',
    'the image in the old pool is never removed',
    { budget: 20, ...MOVES },
    { find: 'return (old.move ?? 0) < (found.move ?? 0) &&', replace: 'return (old.move ?? 0) > (found.move ?? 0) &&' },
  ),
];
