/** Says for each kind of object what a merge does with it. A kind that is missing here fails the type check. */
import { isActive } from '../../model/backup/backup-job.ts';
import { isPaused } from '../../model/cluster/cluster.ts';
import { imageState } from '../../model/image/image.ts';
import { isInstalling } from '../../model/netboot/install.ts';
import { SUBJECT_KINDS, type SubjectKind, type Subjects } from '../../model/object-kinds.ts';
import { isFinished } from '../../model/rollout/rollout.ts';
import { isPending } from '../../model/snapshot/snapshot.ts';
import { claimsOfSet } from '../network/cluster-ports.ts';
import type { ClusterState } from '../state/state.ts';
import type { Arrival, Problem } from './arrival.ts';
import {
  bringChannel,
  bringDevice,
  bringImage,
  bringNetwork,
  bringProject,
  bringSchedule,
  bringSecret,
  bringTarget,
} from './shared.ts';
import { bringVm, MIRRORED, nameProblem, publishedPortProblem, vmObstacle } from './vms.ts';

/** What a merge does with the objects of one kind. */
export interface Fate<T> {
  /** The kind, as a user calls it. */
  readonly noun: string;
  /** What keeps the host from joining, in its own cluster: words that follow the object's name, with the way out. */
  readonly obstacle?: (state: ClusterState, object: T) => string | false | undefined;
  /**
   * Adds the renumbered object to the other cluster. `dropped`: it has no meaning there. `missed`: it stays behind, and
   * the user is told.
   */
  readonly bring: ((arrival: Arrival, object: T) => Problem) | 'dropped' | 'missed';
}

const UNDER_WAY = 'is under way: wait for that';
const CHANGING = 'is being changed: wait for that';
const RETIRING = 'is changing its key: save the new one from `n3xctl backup target key`, and wait';

/** A paused cluster may be a drill, whose original still uses the same targets and channels. */
function pausedObstacle({ cluster }: ClusterState): string | false {
  return (
    isPaused(cluster) && 'is paused, and the join would end that: run `n3xctl cluster set paused=off`, or delete it'
  );
}

/** Objects are brought in this order, so each kind may refer to those before it. */
const FATES: { readonly [Kind in SubjectKind]: Fate<Subjects[Kind]> } = {
  // `merge.ts` and `host-record.ts` take what matters from these two.
  cluster: { noun: 'cluster', bring: 'dropped' },
  host: {
    noun: 'host',
    obstacle: (_, { name, drain, deploy }) =>
      (deploy?.state === 'applying' && 'is being deployed: wait for that') ||
      (drain !== undefined && `is drained: run \`n3xctl host undrain ${name}\``),
    bring: 'dropped',
  },

  project: { noun: 'project', bring: bringProject },
  network: { noun: 'network', bring: bringNetwork },
  backuptarget: {
    noun: 'backup target',
    obstacle: (state, { keys }) => pausedObstacle(state) || (keys?.retiring !== undefined && RETIRING),
    bring: bringTarget,
  },
  backupschedule: { noun: 'backup schedule', bring: bringSchedule },
  secret: { noun: 'secret', bring: bringSecret },
  image: { noun: 'image', obstacle: (_, image) => imageState(image) === 'pending' && UNDER_WAY, bring: bringImage },
  device: { noun: 'device', bring: bringDevice },
  channel: { noun: 'channel', obstacle: pausedObstacle, bring: bringChannel },
  vmset: {
    noun: 'set',
    obstacle: (_, { deleting }) => deleting && CHANGING,
    bring: ({ tx }, set) => {
      const problem = nameProblem(tx.state, set.name) ?? publishedPortProblem(tx.state, set.name, claimsOfSet(set));
      if (problem === undefined) tx.put(set);
      return problem;
    },
  },
  vm: { noun: 'VM', obstacle: vmObstacle, bring: bringVm },
  // The new ids of volumes and snapshots are reserved, so they cannot collide.
  volume: {
    noun: 'volume',
    obstacle: (_, { mirror, deleting, poolMove, origin, growing }) =>
      mirror === undefined ? (deleting ?? poolMove ?? origin ?? growing) !== undefined && CHANGING : MIRRORED,
    bring: ({ tx }, volume) => void tx.put(volume),
  },
  snapshot: {
    noun: 'snapshot',
    obstacle: (_, snapshot) => isPending(snapshot) && UNDER_WAY,
    // One without a name of its own is named after its id.
    bring: ({ tx }, snapshot) =>
      void tx.put(/^s\d+$/.test(snapshot.name) ? { ...snapshot, name: snapshot.id } : snapshot),
  },

  // Nobody gets access to a cluster, or loses it, because a host joins.
  user: { noun: 'user', bring: 'missed' },
  key: { noun: 'key', bring: 'missed' },
  policy: { noun: 'policy', bring: 'missed' },
  token: { noun: 'join token', bring: 'dropped' },
  // It acts with a key, and would deploy to the other hosts too.
  follow: {
    noun: 'follow',
    obstacle: (_, { name }) =>
      `cannot come along: run \`n3xctl follow delete ${name}\`, which keeps its objects, and create it again afterwards`,
    bring: 'dropped',
  },

  // Work that has ended is history, like the events.
  backup: { noun: 'backup job', obstacle: (_, job) => isActive(job) && UNDER_WAY, bring: 'dropped' },
  rollout: { noun: 'rollout', obstacle: (_, rollout) => !isFinished(rollout) && UNDER_WAY, bring: 'dropped' },
  rollouthost: { noun: 'host of a rollout', bring: 'dropped' },
  install: { noun: 'install', obstacle: (_, install) => isInstalling(install) && UNDER_WAY, bring: 'dropped' },
  bootimage: { noun: 'boot image', bring: 'missed' },
  lock: { noun: 'lock', obstacle: (_, { holders }) => holders.length > 0 && 'is held: release it', bring: 'dropped' },
  // Its volume is the obstacle.
  mirror: { noun: 'mirror', bring: 'dropped' },
};

export function fateOf<Kind extends SubjectKind>(kind: Kind): Fate<Subjects[Kind]> {
  return FATES[kind];
}

const ORDER = Object.keys(FATES);

/** All kinds, in the order in which their objects are brought. */
export const KINDS_IN_ORDER = SUBJECT_KINDS.toSorted((a, b) => ORDER.indexOf(a) - ORDER.indexOf(b));
