/** Guards the requests that give a DRBD volume to its peer, while that peer may have old data. */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Note } from '@n3x/core/model/note';
import { type DoubtedPeer, doubtText } from '@n3x/core/scheduler/held';

/** The harm of a request that names `host`, if that is the doubted peer. */
export function doubtedPeerNotes(state: ClusterState, doubt: DoubtedPeer | undefined, host: string): Note[] {
  return doubt?.peer === host ? [{ code: 'PeerNotCompared', message: doubtText(state, doubt) }] : [];
}
