/**
 * Derives the operations in progress ("work") from the cluster's objects, for `n3xctl work` and the web UI's strip of
 * current work. It loads no other code.
 */

import type { VmBrief } from '@n3x/core/api/brief';
import type { FollowView } from '@n3x/core/api/follow-routes';
import type { ImageView } from '@n3x/core/api/image-routes';
import type { Discovery } from '@n3x/core/api/netboot-routes';
import type { RolloutView } from '@n3x/core/api/rollout-routes';
import type { HostView } from '@n3x/core/api/schemas';
import type { SetView } from '@n3x/core/api/set-routes';
import type { SnapshotView } from '@n3x/core/api/snapshot-routes';
import type { JobView } from '@n3x/core/api/vm-backup-routes';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { STOP_IGNORED } from '@n3x/core/model/vm/ignored-stop';
import { jobVm } from './backup-summary.ts';
import { installText } from './install-text.ts';

/** The objects that can have work, by their kind in a watch. */
export interface ObjectsByKind {
  follow: FollowView;
  rollout: RolloutView;
  host: HostView;
  vmset: SetView;
  vm: Pick<VmBrief, 'name' | 'hostName' | 'power' | 'phase' | 'reason' | 'message' | 'sinceMs' | 'activity'>;
  volume: VolumeView;
  snapshot: SnapshotView;
  backup: JobView;
  image: ImageView;
  install: Discovery['installs'][number];
}

/** One piece of work. An object has at most one. */
export interface Work {
  readonly kind: keyof ObjectsByKind;
  readonly name: string;
  /** What happens to the object, in a word or two. */
  readonly work: string;
  readonly host: string | null;
  /** How far it is or what it waits for, for people. May be empty. */
  readonly detail: string;
  /** When it began, in ms since 1970; null if the cluster does not record that. */
  readonly sinceMs: number | null;
}

/** The work of one object, with optional details. Undefined if the object is idle. */
type ObjectWork = (Pick<Work, 'name' | 'work'> & Partial<Work>) | undefined;

/**
 * Returns the build, start or stop of a VM, if one is under way. The phase alone is not enough: a VM stays `running`
 * until its host has seen the request to stop.
 */
export function phaseWork({ phase, power, reason }: Pick<VmBrief, 'phase' | 'power' | 'reason'>): string | undefined {
  if (reason === STOP_IGNORED) return undefined;
  if (phase === 'building' || phase === 'starting' || phase === 'stopping') return phase;
  return (phase === 'running' || phase === 'unhealthy') && power === 'stopped' ? 'stopping' : undefined;
}

/** What a host is busy with. */
export function hostWork(host: HostView): string | undefined {
  const { membership, restarting, shutdownIndex, reachable, drain } = host;
  // `membership` is the host's place in the Raft group. Joining and leaving count as work, but being lost does not.
  if (membership !== 'voter' && membership !== 'learner') return membership === 'lost' ? undefined : membership;
  if (shutdownIndex !== undefined) return reachable ? 'shutting down' : undefined;
  // If `restarting` has a cause, the host is not restarting: it only holds a longer lease.
  if (restarting !== undefined && restarting.cause === undefined) return 'restarting';
  return reachable && drain !== undefined && drain.outcome === undefined ? 'draining' : undefined;
}

/** The number of hosts whose part in a rollout is over. */
export function countFinishedHosts({ total, steps }: RolloutView): number {
  const { building = 0, ready = 0, draining = 0, switching = 0, keeping = 0 } = steps;
  return total - building - ready - draining - switching - keeping;
}

function rolloutWorkOf(rollout: RolloutView): ObjectWork {
  const { name, state, steps, total, createdAtMs: sinceMs } = rollout;
  if (state === 'planned' && steps.building) {
    return { name, work: 'planning', detail: `${total - steps.building} of ${total}`, sinceMs };
  }
  // `returning` means that the hosts roll back.
  if (state !== 'running' && state !== 'stopping' && state !== 'returning') return undefined;
  return { name, work: 'rollout', detail: `${countFinishedHosts(rollout)} of ${total}`, sinceMs };
}

function followWorkOf({ name, state, change, waitsOn }: FollowView): ObjectWork {
  if (state === 'fetching') return { name, work: state };
  // A commit that waits for its maintenance window is not in progress.
  if (change === null || (state !== 'deploying' && state !== 'returning') || waitsOn === 'window') return undefined;
  return {
    name,
    work: state === 'returning' ? 'rolling back' : state,
    detail: change.subject,
    sinceMs: change.sinceMs,
  };
}

function hostWorkOf(host: HostView): ObjectWork {
  const { name, drain, restarting, vms } = host;
  const work = hostWork(host);
  if (work !== 'draining')
    return work === undefined ? undefined : { name, work, host: name, sinceMs: restarting?.sinceMs ?? null };
  return {
    name,
    work,
    host: name,
    detail: `${vms} VM${vms === 1 ? '' : 's'} left`,
    sinceMs: drain?.startedAtMs ?? null,
  };
}

function installWorkOf(install: ObjectsByKind['install']): ObjectWork {
  const { name, step, createdAtMs: sinceMs } = install;
  return step === 'failed' ? undefined : { name, work: 'installing', detail: installText(install), sinceMs };
}

function setWorkOf({ name, state, waitsFor: detail }: SetView): ObjectWork {
  if (state !== 'working' && state !== 'deleting') return undefined;
  return { name, work: state === 'working' ? 'updating' : state, detail };
}

function vmWorkOf(vm: ObjectsByKind['vm']): ObjectWork {
  const { name, hostName: host, activity, phase, reason, message, sinceMs } = vm;
  // All work but a deletion stands still once the guest has ignored its stop.
  if (reason === STOP_IGNORED && activity?.kind !== 'deletion') return undefined;
  // While an update has no running guest, its phase says more.
  const isInPhase = activity?.kind === 'update' && phase !== 'running' && phase !== 'unhealthy';
  if (activity?.work !== undefined && !isInPhase) {
    const detail = [activity.detail, activity.progress].filter(Boolean).join(', ');
    return { name, work: activity.work, host, detail, sinceMs: activity.sinceMs ?? null };
  }
  const work = phaseWork(vm);
  if (work === undefined) return undefined;
  // `message` and `sinceMs` describe the phase, so they apply only if the work is that phase.
  return work === phase ? { name, work, host, detail: message, sinceMs } : { name, work, host };
}

function volumeWorkOf({ uid: name, state, host, move, restoring, growing, sizeMib }: VolumeView): ObjectWork {
  if (state === 'deleting') return { name, work: state, host };
  if (state === 'lost') return undefined;
  if (move !== null) {
    const percent = Math.floor((100 * move.copiedBytes) / (sizeMib * 1_048_576));
    return { name, work: 'moving', host, detail: move.problem ?? `to ${move.to}, ${percent}%` };
  }
  const change = restoring ?? growing;
  return change && { name, work: restoring ? 'restoring' : 'growing', host, detail: change.problem ?? '' };
}

/** A snapshot has work while it is being taken, and afterwards while a host copies it. */
function snapshotWorkOf({ id: name, state, vm, hosts, atMs: sinceMs }: SnapshotView): ObjectWork {
  const busyHost = hosts.find((one) => one.state === (state === 'pending' ? 'taking' : 'copying'));
  if (state !== 'pending' && (state !== 'ready' || busyHost === undefined)) return undefined;
  const work = state === 'pending' ? 'snapshot' : 'replicating';
  return { name, work, host: busyHost?.host ?? null, detail: busyHost?.problem ?? `of ${vm}`, sinceMs };
}

function jobWorkOf(job: JobView): ObjectWork {
  const { name, type, state, host, target, progress, createdAtMs: sinceMs } = job;
  if (state !== 'waiting' && state !== 'running') return undefined;
  const done = progress === undefined ? '' : `, ${Math.floor(progress.percent)}%`;
  const detail = `of ${jobVm(job) ?? target}${done}${state === 'waiting' ? ', queued' : ''}`;
  return { name, work: type, host, detail, sinceMs };
}

/** An image has work while it is being added, and afterwards while one of its hosts lacks a complete copy. */
function imageWorkOf({ name, state, message, hosts, createdAtMs: sinceMs }: ImageView): ObjectWork {
  const busyHost = hosts.find(({ isWhole }) => !isWhole);
  if (state === 'pending') return { name, work: 'adding', host: busyHost?.host ?? null, detail: message, sinceMs };
  return state === 'ready'
    ? busyHost && { name, work: 'copying', host: busyHost.host, detail: busyHost.problem ?? '' }
    : undefined;
}

/**
 * Returns the work of all these objects, from cluster-wide operations down to single volumes and snapshots. The caller
 * leaves out the kinds that the user may not see.
 */
export function workOf(
  lists: { readonly [Kind in keyof ObjectsByKind]?: readonly ObjectsByKind[Kind][] | undefined },
): Work[] {
  const collect = <Kind extends keyof ObjectsByKind>(
    kind: Kind,
    workOfObject: (object: ObjectsByKind[Kind]) => ObjectWork,
  ): Work[] =>
    (lists[kind] ?? []).flatMap((object) => {
      const found = workOfObject(object);
      if (found === undefined) return [];
      const { name, work, host = null, detail = '', sinceMs = null } = found;
      return { kind, name, work, host, detail, sinceMs };
    });
  return [
    collect('follow', followWorkOf),
    collect('rollout', rolloutWorkOf),
    collect('host', hostWorkOf),
    collect('install', installWorkOf),
    collect('backup', jobWorkOf),
    collect('image', imageWorkOf),
    collect('vmset', setWorkOf),
    collect('vm', vmWorkOf),
    collect('volume', volumeWorkOf),
    collect('snapshot', snapshotWorkOf),
  ].flat();
}
