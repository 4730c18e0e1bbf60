/** Names the state of an unreachable host, for n3xctl and the web UI. */
import type { HostView } from '@n3x/core/api/schemas';

/** A host has `trouble` if it counts as unreachable although its messages reach the leader. */
const TROUBLE_WORDS = { disk: 'slow disk', link: 'bad link', load: 'overloaded' } as const;

/** The state of a host that counts as unreachable, in a word or two. */
export function absenceWord({ trouble, shutdownIndex }: HostView): string {
  if (trouble !== undefined) return TROUBLE_WORDS[trouble];
  return shutdownIndex === undefined ? 'unreachable' : 'off';
}
