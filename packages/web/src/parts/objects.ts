/** The states of objects, and links to their pages. */
import type { VmBrief } from '@n3x/core/api/brief';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { HostView } from '@n3x/core/api/schemas';
import type { VmPhase } from '@n3x/core/model/vm';
import { seesCluster } from '../live/caller.ts';
import { badge, box, link, type Tone, type View } from './elements.ts';

/** The tone of each phase. */
export const PHASES: Readonly<Record<VmPhase, Tone>> = {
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
export const ROLLOUT_STATES: Readonly<Record<RolloutView['state'], Tone>> = {
  planned: 'quiet',
  running: 'busy',
  paused: 'warn',
  stopping: 'busy',
  returning: 'busy',
  done: 'good',
  aborted: 'quiet',
};

/** Whether a VM needs a person. */
export function isTroubled({ phase }: Pick<VmBrief, 'phase'>): boolean {
  return PHASES[phase] === 'bad' || PHASES[phase] === 'warn';
}

/** The state of a VM. */
export function vmBadge({ phase, deleting }: Pick<VmBrief, 'phase' | 'deleting'>): View {
  return deleting ? badge('busy', 'deleting') : badge(PHASES[phase], phase);
}

/** The state of a host in a word or two. */
export function hostState({ membership, restarting, reachable, drain, cordonedSinceMs }: HostView): [Tone, string] {
  if (membership !== 'voter' && membership !== 'learner') return [membership === 'lost' ? 'bad' : 'busy', membership];
  if (restarting !== undefined) return ['busy', 'restarting'];
  if (!reachable) return ['bad', 'unreachable'];
  if (drain === undefined) return cordonedSinceMs === undefined ? ['good', 'up'] : ['quiet', 'cordoned'];
  if (drain.outcome === undefined) return ['busy', 'draining'];
  return drain.outcome === 'drained' ? ['quiet', 'drained'] : ['warn', `drain ${drain.outcome}`];
}

/** The number of hosts whose part in a rollout is over. */
export function hostsThrough({ total, steps }: RolloutView): number {
  const { building = 0, ready = 0, draining = 0, switching = 0, keeping = 0 } = steps;
  return total - building - ready - draining - switching - keeping;
}

/** A link to the page of an object. Without such a page for this user, it is just the name. */
export function objectLink(kind: string, name: string | null | undefined): View {
  const hasPage = kind === 'vm' || (['host', 'rollout'].includes(kind) && seesCluster());
  return name && hasPage ? link(`/${kind}s/${encodeURIComponent(name)}`, name) : name;
}

/** The reason for a state. The scheduler's remedy gets a line of its own. */
export function reasonOf(message: string): View {
  const [reason, remedy] = message.split(/ (?=To make it fit: )/);
  return [box('reason', reason), remedy && box('remedy', remedy)];
}
