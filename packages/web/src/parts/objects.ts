/** The states of objects, and links to their pages. */
import { absenceWord } from '@n3x/cli/sdk/texts/host-absence';
import { hostWork } from '@n3x/cli/sdk/texts/work';
import type { VmBrief } from '@n3x/core/api/brief';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { HostView } from '@n3x/core/api/schemas';
import type { VmPhase } from '@n3x/core/model/vm/vm';
import { seesCluster, type Target } from '../live/caller.ts';
import { badge, link, type Tone, type View } from './elements.ts';

/** The tone of each phase. */
export const PHASE_TONES: Readonly<Record<VmPhase, Tone>> = {
  running: 'good',
  failed: 'bad',
  lost: 'bad',
  unhealthy: 'bad',
  pending: 'warn',
  building: 'busy',
  starting: 'busy',
  stopping: 'busy',
  stopped: 'quiet',
};

/** The tone of each state of a rollout. */
export const ROLLOUT_TONES: Readonly<Record<RolloutView['state'], Tone>> = {
  planned: 'quiet',
  running: 'busy',
  paused: 'warn',
  stopping: 'busy',
  returning: 'busy',
  done: 'good',
  aborted: 'quiet',
};

/** Whether a VM needs a person's attention. */
export function isTroubled({ phase }: Pick<VmBrief, 'phase'>): boolean {
  return PHASE_TONES[phase] === 'bad' || PHASE_TONES[phase] === 'warn';
}

/** The state of a VM. */
export function vmBadge({ phase, deleting }: Pick<VmBrief, 'phase' | 'deleting'>): View {
  return deleting ? badge('busy', 'deleting') : badge(PHASE_TONES[phase], phase);
}

/** The state of a host in a word or two. */
export function hostState(host: HostView): [Tone, string] {
  const { membership, reachable, drain, cordonedSinceMs } = host;
  const work = hostWork(host);
  if (work !== undefined) return ['busy', work];
  // The membership `lost` means that the cluster was recovered or restored without this host.
  if (membership === 'lost' || !reachable) return ['bad', membership === 'lost' ? membership : absenceWord(host)];
  if (drain === undefined) return cordonedSinceMs === undefined ? ['good', 'up'] : ['quiet', 'cordoned'];
  return drain.outcome === 'drained' ? ['quiet', 'drained'] : ['warn', `drain ${drain.outcome}`];
}

/** Links to the page of an object. Returns just the name if this user has no such page. */
export function objectLink(kind: string, name: string | null | undefined): View {
  if (name && kind === 'image') return link(`/images?q=${encodeURIComponent(name)}`, name);
  const hasPage = kind === 'vm' || (['host', 'rollout', 'follow'].includes(kind) && seesCluster());
  return name && hasPage ? link(`/${kind}s/${encodeURIComponent(name)}`, name) : name;
}

/** Returns the project in a full object name, as the target of an action's permission check. */
export const projectTarget = (name: string): Target => ({
  project: name.includes('.') ? name.split('.')[0] : 'default',
});
