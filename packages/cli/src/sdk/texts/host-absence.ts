/** Explains why a host is unreachable or shutting down, for n3xctl and the web UI. */
import type { HostView } from '@n3x/core/api/schemas';
import { TROUBLE_TEXT } from '@n3x/core/model/host/host-trouble-text';

/** A host has `trouble` if it counts as unreachable although its messages reach the leader. */
const TROUBLE_WORDS = { disk: 'slow disk', link: 'bad link', load: 'overloaded' } as const;

/** The state of a host that counts as unreachable, in a word or two. */
export function absenceWord({ trouble, shutdownIndex }: HostView): string {
  if (trouble !== undefined) return TROUBLE_WORDS[trouble];
  return shutdownIndex === undefined ? 'unreachable' : 'off';
}

/** The cause, as a sentence that begins with the host's name. Undefined when none is known. */
export function absenceText(host: HostView): string | undefined {
  const { name, trouble, shutdownIndex, reachable, restarting } = host;
  if (trouble !== undefined) return `${name} ${TROUBLE_TEXT[trouble]}`;
  if (shutdownIndex === undefined) return undefined;
  if (!reachable) return `${name} was shut down cleanly, and is not back yet`;
  return `${name} is shutting down${restarting === undefined ? '' : ', and waits for its guests'}`;
}
