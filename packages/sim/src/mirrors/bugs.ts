/** Planted bugs of mirrors. `search-thread.ts` looks for each one. */
import type { MirrorEngine } from '@n3x/core/model/mirror';
import type { Rewrite } from '../mutations/rewrite.ts';

/** One planted bug. */
export interface MirrorBug extends Rewrite {
  readonly summary: string;
  readonly engine: MirrorEngine;
}

function bug(summary: string, file: string, find: string, replace: string, engine: MirrorEngine = 'drbd'): MirrorBug {
  return { summary, file, find, replace, engine };
}

const [STEP, RULES] = ['host/mirrors/drbd-step', 'machine/mirror/mirror'];

/** The planted bugs of mirrors. */
export const MIRROR_BUGS: readonly MirrorBug[] = [
  bug('a peer that is behind takes over', 'model/mirror', ' && mirror.peer.inSync)', ')'),
  bug('a primary goes on alone before the log knows', STEP, 'if (known.mirror.granted === ask) return', 'return'),
  bug('a late report declares the peer in sync', RULES, ' || found.mirror.revision !== command.revision', ''),
  bug('the owner loses a split brain', STEP, "type: 'connect', discards: false", "type: 'connect', discards: true"),
  bug('a lost image is filled from a peer that is behind', STEP, '!volume.created || inSync', 'true'),
  bug('a host that was taken over stays frozen', STEP, "'close', isTakenOver: true", "'close', isTakenOver: false"),
  bug('the former client is not shut out', 'host/mirrors/rbd-step', ', ...former }', ' }', 'rbd'),
  bug(
    'a guest starts before its client is recorded',
    'host/mirrors/gate',
    'isRecorded(known, found)',
    'volume.created',
    'rbd',
  ),
];
