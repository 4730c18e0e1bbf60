/** Why a host is away, for its situation, its warning and the status of its VMs. */
import type { Host } from './host.ts';
import { TROUBLE_TEXT } from './host-trouble-text.ts';
import type { RestartCause } from './restarting.ts';

/** Why a host holds the longer lease for a restart, as text to follow its name. */
export const RESTART_TEXT: Readonly<Record<RestartCause | 'restart', string>> = {
  restart: 'is restarting n3xd',
  shutdown: 'is shutting down',
  switch: 'is activating another system',
  quorum: 'holds a longer lease, and is unreachable',
};

export interface Absence {
  readonly code: 'HostLost' | 'HostBehind' | 'HostOff' | 'HostUnreachable';
  /** Text to follow the name of the host. */
  readonly text: string;
}

/** The most specific reason why a host that counts as unreachable does so. */
export function absenceOf({ name, membership, trouble, shutdownIndex }: Host): Absence {
  if (membership === 'lost') {
    const text = `was lost when the cluster was recovered: join it again, or remove it with \`n3xctl host delete ${name}\``;
    return { code: 'HostLost', text };
  }
  if (trouble !== undefined) return { code: 'HostBehind', text: TROUBLE_TEXT[trouble] };
  if (shutdownIndex !== undefined) return { code: 'HostOff', text: 'was shut down' };
  return { code: 'HostUnreachable', text: 'is unreachable' };
}
