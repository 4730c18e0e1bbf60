/** Lists everything that can be chosen, and the rules that are checked. */

import { INVITATION_ONCE, LAST_ADMIN, NO_ESCALATION, PERMITTED } from '../checkers/access.ts';
import { ADDRESS_HOLD, ADDRESS_ONCE, LEASE_TRUE, PORT_ONCE } from '../checkers/addresses.ts';
import { LEFT_ALONE } from '../checkers/adoption.ts';
import { AGENTS_CONFINED } from '../checkers/agents.ts';
import { BACKUP_KEPT, BACKUP_NEWEST, BACKUP_THERE, BACKUP_TOLD } from '../checkers/backups.ts';
import { CLONE_RENAME } from '../checkers/clones.ts';
import { APPLY_AS_SHOWN, APPLY_HARMLESS } from '../checkers/collections.ts';
import { COMMITTED_AGREE, LEADER_COMPLETENESS } from '../checkers/committed-log.ts';
import { CAUGHT_UP, ONE_CHANGE } from '../checkers/configuration-changes.ts';
import { CONVERGENCE } from '../checkers/convergence.ts';
import { DEVICE_ONCE } from '../checkers/devices.ts';
import { DIVERGENCE_NAMED, NO_FALSE_ALARM, RESYNC_DURABLE } from '../checkers/divergence.ts';
import { DURABLE_PROMISES } from '../checkers/durable-promises.ts';
import { ELECTION_SAFETY } from '../checkers/election-safety.ts';
import { FAILS_OVER } from '../checkers/failover-time.ts';
import { REPLICA_FENCED, REPLICA_LOSS, REPLICA_NEWEST } from '../checkers/failovers.ts';
import { FULL_DISK } from '../checkers/full-disk.ts';
import { GUEST_MEMORY } from '../checkers/guest-memory.ts';
import { CLUSTER_ADDRESS, GUEST_NETWORKS } from '../checkers/guest-networks.ts';
import { GUEST_ADDRESS, GUEST_REACH } from '../checkers/guest-reach.ts';
import { GUEST_TIME } from '../checkers/guest-time.ts';
import { IMAGE_CONTENT } from '../checkers/images.ts';
import { ACCEPTED_KEYS, NAMED_DISKS } from '../checkers/installs.ts';
import { LINEARIZABILITY } from '../checkers/linearizability.ts';
import { LIVE_PROMISE } from '../checkers/live-promise.ts';
import { LOCK_FENCING, LOCK_LIMIT, LOCK_TOKENS } from '../checkers/locks.ts';
import { LEADER_APPEND_ONLY, LOG_MATCHING } from '../checkers/log-matching.ts';
import { SAFE_MEMBERSHIP } from '../checkers/membership.ts';
import { MIRROR_RULES } from '../checkers/mirrors.ts';
import { DRAIN_WAITS, TARGET_STARTS } from '../checkers/moved-vms.ts';
import { NOT_ENDED } from '../checkers/needless-ends.ts';
import { NOTIFIED_ONCE } from '../checkers/notifications.ts';
import { OTHERS_LEFT_ALONE } from '../checkers/others.ts';
import { POOL_AVOIDED, REMOVED_GONE, REPLICA_HOST_REPLACED } from '../checkers/pools.ts';
import { STAYS_PROTECTED } from '../checkers/protected-vms.ts';
import { QUEUE_BOUNDS } from '../checkers/queue-bounds.ts';
import { COMMIT_QUORUM, ELECTION_QUORUM } from '../checkers/quorums.ts';
import { ACKNOWLEDGED, INVARIANTS, ONCE } from '../checkers/reference-machine.ts';
import { ROLLOUT_RELAYS } from '../checkers/relays.ts';
import { REMOVED_HOSTS } from '../checkers/removed-hosts.ts';
import { REPLACED_KEPT, REPLICA_REMAINS } from '../checkers/replicas.ts';
import { RESTART_POLICY } from '../checkers/restarts.ts';
import {
  ROLLOUT_HOOKS,
  ROLLOUT_LIMIT,
  ROLLOUT_PAUSE,
  ROLLOUT_QUORUM,
  ROLLOUT_REVISION,
  ROLLOUT_TRUTH,
  SHARED_SLOTS,
} from '../checkers/rollouts.ts';
import { SAME_HARDWARE } from '../checkers/same-hardware.ts';
import { SECRET_KEPT, SECRET_READERS, SECRET_READY } from '../checkers/secrets.ts';
import { SET_NAME } from '../checkers/set-names.ts';
import { SET_AVAILABLE, SET_GATE } from '../checkers/sets.ts';
import { SHAPING_ENDS, SHAPING_SHOWN } from '../checkers/shaping.ts';
import { PLANNED_WORK, RUNS_ELSEWHERE, STAYS_UP, UNDISTURBED } from '../checkers/single-faults.ts';
import { SNAPSHOT_COPY, SNAPSHOT_HELD, SNAPSHOT_KEPT, SNAPSHOT_MOMENT } from '../checkers/snapshots.ts';
import { SOURCES } from '../checkers/sources.ts';
import { NEVER_BUILDS } from '../checkers/standby.ts';
import { STANDSTILL } from '../checkers/standstills.ts';
import { PAUSE_HOLDS, ROLLOUT_WAITS, SET_SPARED, VMS_RETURN, VOTE_FIRST } from '../checkers/upkeep.ts';
import { VM_ONCE } from '../checkers/vm-once.ts';
import { VOLUME_DATA } from '../checkers/volume-data.ts';
import { BUILDS_VOUCHED } from '../checkers/vouching.ts';
import { SCENARIOS } from '../explore/scenarios.ts';
import { FAULT_FORMS } from '../faults/fault.ts';
import { MUTATIONS } from '../mutations/mutants.ts';
import { PROFILES } from '../profiles/profile.ts';
import { COMMANDS_READABLE } from '../workloads/operators.ts';
import { WORKLOADS } from '../workloads/workloads.ts';
import { ANSWERED_ONCE } from '../world/host-clients.ts';
import { RESTART_UNDISTURBED } from '../world/orderly-stop.ts';

/** Descriptions of the rules, by name. */
export const RULES: Readonly<Record<string, string>> = {
  [ELECTION_SAFETY]: 'one leader per term, one vote per host and term',
  [ELECTION_QUORUM]: 'a leader has the votes of a majority',
  [COMMIT_QUORUM]: 'an entry that a leader considers committed is on the disks of a majority',
  [DURABLE_PROMISES]: 'after a restart, a host still has the term, vote and entries that it reported to others',
  [LEADER_APPEND_ONLY]: 'a leader never replaces an entry of its own log',
  [LOG_MATCHING]: 'if two logs have an entry with the same index and term, they are equal up to that entry',
  [LEADER_COMPLETENESS]: 'a leader has every entry committed in earlier terms',
  [COMMITTED_AGREE]: 'every host has the same committed entry and the same state at each index',
  [SAFE_MEMBERSHIP]:
    'a leader changes the voters only when needed, and only if the reachable ones can commit the change',
  [ONE_CHANGE]: 'no configuration change begins before the last one is committed',
  [CAUGHT_UP]: 'no host gets a vote before it has caught up with the log',
  [REMOVED_HOSTS]: 'a removed host starts no VM once a member has refused it, and no member takes itself for removed',
  [VM_ONCE]: 'no guest ever executes on two hosts at the same time, as long as clocks stay within their bound',
  [NOT_ENDED]: 'a guest is ended only if a user or its own policy wants that, or the log gave it to another host',
  [UNDISTURBED]: 'a fault of one host stops no VM of another host',
  [RUNS_ELSEWHERE]: 'the VMs of a host with a lasting fault are given to other hosts',
  [PLANNED_WORK]: 'an orderly restart or shutdown freezes no guest, cuts none short, and loses no write',
  [STAYS_UP]: 'a VM that stays with its host is restarted without a quorum',
  [RESTART_UNDISTURBED]: 'VMs keep running during an orderly restart of n3xd, until the lease for it ends',
  [PERMITTED]: 'a change succeeds only if its sender has the right at the index of its entry',
  [INVITATION_ONCE]: 'an invitation gives one client a login',
  [NO_ESCALATION]: 'nobody gives or takes a role that they do not have',
  [LAST_ADMIN]: 'only root on a server can remove the last admin',
  [BUILDS_VOUCHED]: 'no host uses a runner or a source that only a confined agent has named',
  [AGENTS_CONFINED]: 'in a cluster with users, an agent gets only commands about its own host into the log',
  [APPLY_AS_SHOWN]: 'an apply does exactly what its plan has shown, or nothing',
  [APPLY_HARMLESS]: 'an apply keeps volumes, and takes or prunes objects only when asked',
  [SECRET_READERS]: 'a host gets a wrap or a file only if the state has a reason for it',
  [SECRET_KEPT]: 'n3x never gives up the last key of a secret, or a value that its host still needs',
  [SECRET_READY]: 'a VM starts only after its host got a wrap, and each wrap opens the current version',
  [LEFT_ALONE]: 'an adopted VM keeps running, and n3x does not touch it after handing it back',
  [OTHERS_LEFT_ALONE]: 'VMs and volumes that another cluster or host left on a disk are neither changed nor used',
  [ANSWERED_ONCE]: 'a request is answered once, by its deadline',
  [ACKNOWLEDGED]: 'every answer to a client matches the log',
  [ONCE]: 'a request takes effect once, even if it is repeated',
  [LINEARIZABILITY]: 'the history of every object is linearizable',
  [LOCK_LIMIT]:
    'a lock never has more holders than slots, including holders whose own clock still grants them the lock',
  [LOCK_TOKENS]: 'the fencing tokens of a lock only grow, and each holder gets its own one',
  [LOCK_FENCING]: 'a resource that refuses older tokens never mixes the work of two holders',
  [ADDRESS_ONCE]: 'no two VMs have the same address',
  [ADDRESS_HOLD]: 'a released address is held for the time that its network sets before another VM gets it',
  [CLUSTER_ADDRESS]: 'at most one machine has the address of the cluster',
  [PORT_ONCE]: "no two VMs have the same port of the cluster's address, except in one set",
  [SET_NAME]: 'the name of a set leaves a member seconds before a planned stop',
  [LEASE_TRUE]: 'the log takes a lease only from the router, never from a guest',
  [GUEST_NETWORKS]: 'a VM starts only on a host that has its networks',
  [GUEST_REACH]: 'within 6 s, a guest gets exactly the connections that the rules of its network allow',
  [GUEST_ADDRESS]: 'no two guests run with the same address',
  [VOLUME_DATA]: 'a VM always finds the latest data on its volumes, and wanted data always exists somewhere',
  [SNAPSHOT_MOMENT]: 'a snapshot has all its volumes at one moment, and every copy of it has the same content',
  [SNAPSHOT_HELD]: 'a host that the log calls a holder has the whole snapshot on its disk',
  [SNAPSHOT_COPY]: 'only a user or a backup has a running VM copied in full',
  [SNAPSHOT_KEPT]: 'a snapshot stays until its user or its retention gives it up, also when its volume moves',
  [REPLICA_NEWEST]: 'a VM fails over to the newest replica that the log knows',
  [REPLICA_LOSS]: 'a VM that fails over automatically loses no more than its limit',
  [REPLICA_FENCED]: 'a VM fails over with its data only after its process has ended',
  [REPLICA_REMAINS]: 'a VM that had a replica always has one',
  [REPLACED_KEPT]: 'a volume that a failover or a restore has replaced stays until a user deletes it',
  [REMOVED_GONE]: 'a volume that the log calls removed is gone from its disk',
  [POOL_AVOIDED]: 'a pool that is known to have failed gets no new volumes or replicas',
  [REPLICA_HOST_REPLACED]: 'replicas leave a pool that stays failed or full, if another host can take them',
  ...MIRROR_RULES,
  [BACKUP_THERE]: 'the last good backup of a VM is whole in its target, with the data of its snapshot',
  [BACKUP_KEPT]: 'a backup stays until its user or its own schedule gives it up',
  [BACKUP_NEWEST]: 'a restore by name takes the newest backup by the order of the log',
  [BACKUP_TOLD]: 'the end of a backup job says what has really happened',
  [INVARIANTS]: 'capacity, allocation and bookkeeping hold at every index',
  [ROLLOUT_LIMIT]: 'a rollout changes no more hosts at the same time than its limit',
  [ROLLOUT_QUORUM]: 'a rollout takes no voter that the cluster cannot spare',
  [ROLLOUT_REVISION]: 'all hosts of a rollout build the same revision of its flake',
  [ROLLOUT_TRUTH]: 'every host of a rollout ends with the system that is reported',
  [ROLLOUT_HOOKS]: 'a host changes only between its two hooks',
  [ROLLOUT_RELAYS]: 'agents get time to return to a server before a rollout takes the next one',
  [ROLLOUT_PAUSE]: 'a rollout takes no further host after a failure until a user decides',
  [SET_SPARED]: 'drains, rebalancing and reboots of rollouts never take down more VMs of a set than allowed',
  [ROLLOUT_WAITS]: 'a rollout goes on only when the VMs that it has moved or stopped are ready again',
  [PAUSE_HOLDS]: 'a paused rollout drains and switches no host',
  [VMS_RETURN]: 'a canary gets a guest, and VMs return to their spread, before a rollout goes on',
  [VOTE_FIRST]: 'a rollout never takes the only voter of several hosts',
  [DRAIN_WAITS]: 'a host counts as drained only when the VMs that ran there have started elsewhere',
  [TARGET_STARTS]: 'drains and rebalancing stop no VM for a host on which a moved VM fails to start',
  [SHARED_SLOTS]: 'hosts of rollouts and clients together never have more than the slots of a lock',
  [RESTART_POLICY]: 'a VM that ended restarts as its policy allows, and not after n3x has given up',
  [STANDSTILL]: 'a crashed guest is killed without a wait, and a paused one is not killed for its health',
  [GUEST_TIME]: 'no wall clock change restarts an unhealthy guest too early',
  [FULL_DISK]: 'a VM can be stopped and deleted on a host whose disk is full',
  [QUEUE_BOUNDS]: 'no queue grows without bound',
  [SET_AVAILABLE]: 'an update of a set never takes down more VMs than allowed',
  [NEVER_BUILDS]: 'a failover goes to a ready host if one fits, and that host has the runner',
  [IMAGE_CONTENT]: 'copies, new volumes and CD-ROMs have the content that the log records for their image',
  [NOTIFIED_ONCE]: 'every lasting warning and its end arrive, and twice only after a lost answer or sender',
  [NO_FALSE_ALARM]: 'a comparison of states blames no host whose state is right',
  [DIVERGENCE_NAMED]: 'without other faults, a host with a changed record is named within a minute',
  [RESYNC_DURABLE]: 'a host reports a fresh state only when its disk has it',
  [SHAPING_ENDS]: 'an order shapes its host for no longer than its time, also across restarts',
  [SHAPING_SHOWN]: 'while a host is shaped, the state says so',
  [GUEST_MEMORY]: 'after one side of a live move has executed the guest, the other side never does',
  [LIVE_PROMISE]: 'a live move begins only if its receiver has exactly the CPU of the guest',
  [SAME_HARDWARE]: 'a guest keeps its hardware revision through restarts, updates and moves',
  [DEVICE_ONCE]: 'no VM gets a device that the process of another has, even a frozen one',
  [NAMED_DISKS]: 'an installer wipes only the disks that an accept names for this boot, and only once',
  [ACCEPTED_KEYS]: 'only an accepted key gets a token, and no other key can use it',
  [SOURCES]: "guests get the cluster's sources, keep them until a rebuild, and share them within a set",
  [STAYS_PROTECTED]: 'a protected VM and its data stay until a user lifts the protection',
  [CLONE_RENAME]: 'a clone gets the volumes of its source, and a renamed VM keeps all that it has',
  [SET_GATE]: 'a revision that failed on one VM of a set reaches no other VM',
  [CONVERGENCE]: 'once faults stop, the cluster settles with every VM in the requested state',
  [FAILS_OVER]: 'a VM that has lost its host continues from a replica within its limit of loss',
  [COMMANDS_READABLE]: 'every voter can read every command in force',
  'no-crash': 'no daemon ends because of a broken invariant or an unexpected error',
  'no-malformed-entry': 'every committed entry can be read',
};

/** Everything as plain data. */
export function listing(): {
  profiles: Record<string, string>;
  workloads: Record<string, string>;
  faults: Record<string, string>;
  scenarios: Record<string, string>;
  rules: Record<string, string>;
  'planted bugs': Record<string, string>;
} {
  const summaries = (all: Readonly<Record<string, { summary: string }>>): Record<string, string> =>
    Object.fromEntries(Object.entries(all).map(([name, { summary }]) => [name, summary]));
  return {
    profiles: summaries(PROFILES),
    workloads: summaries(WORKLOADS),
    faults: { ...FAULT_FORMS },
    scenarios: summaries(SCENARIOS),
    rules: { ...RULES },
    'planted bugs': Object.fromEntries(MUTATIONS.map(({ name, summary }) => [name, summary])),
  };
}

/** Everything as text. */
export function describeListing(): string {
  return Object.entries(listing())
    .map(([kind, all]) => {
      const width = Math.max(...Object.keys(all).map((name) => name.length));
      return [`${kind}:`, ...Object.entries(all).map(([name, text]) => `  ${name.padEnd(width)}  ${text}`)].join('\n');
    })
    .join('\n\n');
}
