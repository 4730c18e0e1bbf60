/** The state of a mirror, for n3xctl and the web UI. */
import type { VolumeView } from '@n3x/core/api/volume-routes';

/**
 * Returns the state in a few words. `tone` selects a colour, and is absent for Ceph, whose health n3x does not know.
 */
export function mirrorState({ peer }: NonNullable<VolumeView['mirror']>): { text: string; tone?: 'good' | 'bad' } {
  if (peer === null) return { text: 'in Ceph' };
  const { host, inSync, reachable } = peer;
  if (!reachable) return { text: `${host} is unreachable`, tone: 'bad' };
  return inSync ? { text: `${host} is in sync`, tone: 'good' } : { text: `${host} is behind`, tone: 'bad' };
}
