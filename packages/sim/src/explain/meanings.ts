/** Explains each rule: its promise, the meaning of a violation, and the relevant events. */

import { BACKUP_MEANINGS } from './backup-meanings.ts';
import { IMAGE_MEANINGS } from './image-meanings.ts';
import { MIRROR_MEANINGS } from './mirror-meanings.ts';
import { NETWORK_MEANINGS } from './network-meanings.ts';
import { POOL_MEANINGS } from './pool-meanings.ts';
import { PROTECTED_MEANINGS } from './protected-meanings.ts';
import { ROLLOUT_MEANINGS } from './rollout-meanings.ts';
import { SNAPSHOT_MEANINGS } from './snapshot-meanings.ts';

/** Kinds of events that a story can show. */
export type StoryKind = 'votes' | 'entries' | 'snapshots' | 'reads' | 'heartbeats' | 'writes' | 'applies' | 'clients';

/** An explanation of a rule, for readers who have never seen it violated. */
export interface Meaning {
  /** What holds in a correct cluster, and why. */
  readonly promise: string;
  /** What a violation means, and where to look. */
  readonly broken: string;
  /** Events to show in addition to roles, starts, ends and faults. */
  readonly shows: readonly StoryKind[];
}

/** Explanations by rule. `list` prints the names. */
export const MEANINGS: Readonly<Record<string, Meaning>> = {
  'S1 election-safety': {
    promise:
      'A leader needs votes from a majority, and each host votes once per term. Two majorities always share a host, so each term has at most one leader.',
    broken:
      'A host voted twice in the term, forgot its vote in a restart, or a candidate counted votes that it did not have. Look for two granted MsgVoteResp from one host in the same term, and for a restart between them.',
    shows: ['votes', 'writes'],
  },
  'S1 election-quorum': {
    promise:
      'A host becomes leader after a majority of the voters has voted for it. In a joint configuration it needs a majority of each half.',
    broken:
      'A host became leader with fewer votes. Look at the granted MsgVoteResp that it received in its term, and at the configuration that it counted them by.',
    shows: ['votes', 'writes'],
  },
  'S1 commit-quorum': {
    promise:
      'A leader considers an entry from its current term committed once it is on the disks of a majority of the voters.',
    broken:
      'It considered an entry committed that fewer voters have. Perhaps it counted an invalid answer, committed an entry of an older term by its copies, or used the wrong configuration. Look at the MsgAppResp before.',
    shows: ['entries', 'writes'],
  },
  'S1 safe-membership': {
    promise:
      'A leader changes the voters only when this is needed, the new voters have caught up, and it hears from majorities of both the old and the new voters.',
    broken:
      'A leader wrote a change that could not be committed at that moment, or that was not needed. Look at which hosts were down or cut off at that time, and at when the leader last heard from them.',
    shows: ['entries', 'writes', 'snapshots'],
  },
  'S1 one-change-at-a-time': {
    promise:
      'Majorities of two configurations are certain to share a host only if the configurations are one change apart. So a change begins only after the previous one is committed.',
    broken:
      'A leader wrote a configuration change while another one was uncommitted. Look at both entries, and at the term in which each was written.',
    shows: ['entries', 'votes', 'writes'],
  },
  'S1 caught-up-before-vote': {
    promise:
      'A host gets a vote once it has nearly the whole log. An earlier vote would only make majorities harder to reach.',
    broken:
      'A host got a vote while it was far behind. Look at how much it had acknowledged when the change was written, and at the progress that the leader had recorded for it.',
    shows: ['entries', 'snapshots', 'heartbeats'],
  },
  'S1 durable-promises': {
    promise:
      'A host reports only what its disk would still have after a power cut: its term, its vote and the entries that it acknowledges.',
    broken:
      'A host reported something that it no longer knows. Either the message left before its write was durable, or the write was lost or not read back. Look at the last write before the message, and at the restart after it.',
    shows: ['votes', 'entries', 'writes'],
  },
  'S1 leader-append-only': {
    promise: 'A leader only appends to its log and never replaces entries. Only followers do that.',
    broken: 'A host replaced entries of its own log while it was leader. Look at its role before and after the write.',
    shows: ['entries', 'writes'],
  },
  'S1 log-matching': {
    promise: 'If two logs have an entry with the same index and term, they are equal up to that entry.',
    broken:
      'Two hosts have different entries with the same index and term, or a log has a gap. Either two leaders of one term wrote them, or a follower accepted entries that do not continue its log. Look for the append that it accepted.',
    shows: ['entries', 'writes', 'snapshots'],
  },
  'S1 leader-completeness': {
    promise:
      'A majority has every committed entry, and a new leader needs the votes of a majority. So a new leader has all committed entries.',
    broken:
      'A leader lacks a committed entry. Either a candidate with an outdated log got votes, or the entry counted as committed without a majority. Look at the votes in that term, and at which hosts had acknowledged the entry.',
    shows: ['votes', 'entries', 'writes'],
  },
  'S1 state-machine-safety': {
    promise: 'At the same index, every host has applied the same entries and therefore has the same state.',
    broken:
      'States differ, or an uncommitted entry was applied. Either an entry was skipped, repeated or replaced, or applying it depends on more than the state and the entry. Look at what the host has applied since its last start, and at the source of its state.',
    shows: ['entries', 'applies', 'snapshots', 'writes'],
  },
  'S2 acknowledged-writes': {
    promise: 'Every answer to a write matches the decision in the log.',
    broken: 'An answer has no matching entry in the log. Look at what the answering host had applied when it answered.',
    shows: ['clients', 'applies'],
  },
  'S2 requests-once': {
    promise: 'A request has an id and takes effect once, even if it is sent several times.',
    broken: 'The same id took effect twice. Look at both entries, and at what happened to the stored ids in between.',
    shows: ['clients', 'entries', 'applies'],
  },
  'S2 answered-once': {
    promise: 'Every request gets exactly one answer by its deadline: the result, or that the result is unknown.',
    broken:
      'A request got no answer, or two. Look at whether the host restarted, lost its role or dropped the request in between.',
    shows: ['clients', 'reads', 'applies'],
  },
  'S2 linearizability': {
    promise:
      'Every operation takes effect at one moment between its request and its answer, and one order of these moments explains all answers.',
    broken:
      'No such order explains an answer. Most often, a read missed a write that was answered earlier, or a write took effect although its answer said otherwise. Look at which host answered, whether it was leader, and how far it had applied the log.',
    shows: ['clients', 'reads', 'applies'],
  },
  'S4 lock-limit': {
    promise:
      'A lock never has more holders than slots. This includes holders that still have the lock according to their own clock.',
    broken:
      'A claim got the lock too early. Look at when the last lease of the previous holder was granted, and when the lock was taken from it.',
    shows: ['clients', 'applies'],
  },
  'S4 lock-tokens': {
    promise:
      'Each grant of a lock has a larger fencing token than all earlier ones, and its holder receives exactly this token.',
    broken:
      'A token was repeated, was smaller, or differs between the log and the holder. Look at both grants, and at which host answered.',
    shows: ['clients', 'applies'],
  },
  'S4 lock-fencing': {
    promise: 'A resource that is guarded by a lock and refuses older tokens never mixes the work of two holders.',
    broken:
      'It did, because the tokens of two holders did not tell them apart. Look at the grants before the mixed work.',
    shows: ['clients', 'applies'],
  },
  ...NETWORK_MEANINGS,
  'S4 invariants': {
    promise: 'The records agree with each other at every index: capacity, allocation and bookkeeping.',
    broken: 'A command was accepted that should have been refused. Look at the command at that index.',
    shows: ['clients', 'applies'],
  },
  'restart-policy': {
    promise:
      'A VM that ended on its own restarts only as often as its policy allows, until a user asks for another start.',
    broken:
      'The VM restarted too often. Look at what its host had recorded in its directory, and at what the log said about it before that start.',
    shows: ['clients', 'applies'],
  },
  'S5 volume-data': {
    promise:
      'A VM that starts finds the latest data on each volume, and no other VM has that volume open. Data that must be kept is removed from a host only after another host has all of it.',
    broken:
      'The VM found other data, another VM writes to the volume too, or the last copy was removed. Look at which VM got the volume on which host, and at what that host knew at the time.',
    shows: ['clients', 'applies'],
  },
  ...SNAPSHOT_MEANINGS,
  ...BACKUP_MEANINGS,
  ...MIRROR_MEANINGS,
  ...POOL_MEANINGS,
  ...ROLLOUT_MEANINGS,
  ...IMAGE_MEANINGS,
  'S5 replica-newest': {
    promise: 'A VM fails over to the newest replica that the log knows.',
    broken: 'The VM got older data. Look at which replicas were reported before its failover.',
    shows: ['clients', 'applies'],
  },
  'S5 replica-loss': {
    promise: 'A VM that fails over automatically loses no more than its limit.',
    broken: 'The replica was too old. Look at when it was taken, and at how long the guest ran afterwards.',
    shows: ['clients', 'applies'],
  },
  'S5 replica-fenced': {
    promise: 'A VM fails over with its data only after its process has ended.',
    broken: 'The VM still ran on its old host. Look at when that host last renewed its lease.',
    shows: ['clients', 'applies'],
  },
  'S5 replica-remains': {
    promise: 'A VM that had a replica has one until its holders are removed or a user gives it up.',
    broken: 'The last replica was deleted. Look at whether a newer one was whole on another host.',
    shows: ['clients', 'applies'],
  },
  'S5 replaced-kept': {
    promise: 'A volume that a failover or a restore has replaced stays until a user deletes it.',
    broken: 'What was written after the snapshot is gone. Look at what the old host knew when it came back.',
    shows: ['clients', 'applies'],
  },
  'L1 fails-over': {
    promise: 'A VM that has lost its host continues automatically if its newest replica is within its limit of loss.',
    broken: 'The leader was idle for seconds, and the VM still waited. Look at why the leader found no host for it.',
    shows: ['clients', 'applies'],
  },
  'sets max-unavailable': {
    promise: 'An update of a set never takes down more VMs than the set allows.',
    broken:
      'The update took down one VM too many. Look at which VMs counted as ready when the step was applied, and at which ones had already failed on their own.',
    shows: ['clients', 'applies'],
  },
  ...PROTECTED_MEANINGS,
  'sets gate': {
    promise: 'A revision that did not become ready on one VM of a set reaches no other VM.',
    broken: 'The update continued. Look at the reports about the first VM, and at the next proposed step.',
    shows: ['clients', 'applies'],
  },
  'queue-bounds': {
    promise: 'Every queue is bounded, and excess work is refused.',
    broken:
      'A queue grew beyond its bound. Look at which host should have drained it, and whether it was down or cut off.',
    shows: ['entries', 'snapshots', 'heartbeats'],
  },
  'S3 removed-hosts': {
    promise:
      'The VMs of a removed host may run elsewhere, so it starts none after a member has refused it. A member that has missed a join does not call the new host removed.',
    broken:
      'A removed host started a VM, or a member took itself for removed. Look at who refused and who accepted it, and at which joins and removals they had applied.',
    shows: ['applies'],
  },
  'S3 vm-once': {
    promise:
      'A host runs VMs that may fail over only under its lease. The lease has certainly expired when the leader assigns them to another host. So each VM runs at most once at any moment of true time.',
    broken:
      "A VM ran on two hosts at the same time. Look at when the first host last renewed its lease and from when it counted, at when its dead-man's switch should have ended the VM, and at why the leader considered the lease expired.",
    shows: ['heartbeats', 'applies'],
  },
  'S3 guest-memory': {
    promise: 'A guest that moves live goes on exactly where it was paused.',
    broken:
      'A guest went on with old or incomplete memory. Look at when the source let go, at the hand-over in the log, and at which host let the guest go on.',
    shows: ['entries', 'applies'],
  },
  'S8 live-promise': {
    promise: 'A move that the cluster plans as live is not refused for its CPU.',
    broken:
      'A receiver got another CPU than its guest. Look at what the guest booted on, and at the facts of both hosts.',
    shows: ['entries', 'applies'],
  },
  'L2 same-hardware': {
    promise: 'A guest has the hardware revision that it was created with, unless its spec names another.',
    broken: 'A host started it with another revision. Look at its creation and its updates.',
    shows: ['entries', 'applies'],
  },
  'S3 restart-undisturbed': {
    promise:
      "A daemon that stops in an orderly way gets a longer lease, and sets its dead-man's switch to the end of that lease before it exits. VMs under the switch keep running until then.",
    broken:
      "The dead-man's switch fired earlier. Look at when the daemon asked for the lease, at the last deadline that it set, and at whether something shortened it later.",
    shows: ['entries', 'applies'],
  },
  'L2 not-ended': {
    promise:
      'A host without a lease freezes its VMs. It ends one only if a user or its policy wants that, or another host has got it.',
    broken:
      'A guest was ended for no such reason. Look at whether the VM lost its assignment, which host got it next, and under which epoch.',
    shows: ['heartbeats', 'applies'],
  },
  'L2 undisturbed': {
    promise: 'While the others are a quorum, a fault of one host costs no other host its lease.',
    broken:
      'A healthy host lost its lease or a VM. Look at who led during the fault, and at whether that host could store entries and grant leases.',
    shows: ['heartbeats', 'entries'],
  },
  'L2 runs-elsewhere': {
    promise: 'A host that is lost, or cannot keep up with the log, gets no lease. So its VMs fail over.',
    broken:
      'A VM stayed down on such a host. Look at whether the leader went on granting leases, or gave it the VM again.',
    shows: ['entries', 'applies'],
  },
  'L2 planned-work': {
    promise:
      'A host announces a restart or a shutdown. It gets a longer lease, and so do the hosts that lose the quorum with it. A VM with replicas waits for it.',
    broken:
      'Planned work froze or killed a guest, or cost its last writes. Look at which hosts had their promises when the quorum went.',
    shows: ['entries', 'applies'],
  },
  'L2 stays-up': {
    promise: 'A host without a quorum restarts the VMs that stay with it.',
    broken:
      'Such a VM stayed down. Look at how long the host had no quorum, and at the entries that it has not applied.',
    shows: ['applies'],
  },
  'V8 adopted-left-alone': {
    promise:
      'A VM that existed before n3x is adopted without a restart, and handed back the same way. n3x does not stop, build or remove it.',
    broken:
      'A host was about to do that, or to touch a VM that n3x had handed back. Look at the adoption or release before, and at what the host knew about it.',
    shows: ['entries', 'applies'],
  },
  'V9 others-left-alone': {
    promise:
      'Disks outlive the data directory of their host, and they move between machines. VMs and volumes from another cluster or host are not changed or used until a user says so.',
    broken:
      'A daemon acted on such a VM or volume. It mistook the ids of the other cluster for its own. Look at how the machine got its disks, and at the mark next to the VM or volume.',
    shows: ['entries', 'applies'],
  },
  'S4 shared-slots': {
    promise:
      'A host of a rollout with a lock is away only while it holds a slot of that lock. So all users of the lock together never exceed its number of slots.',
    broken:
      'A host was away without a slot, or more claims than slots were held. Look at the entries that gave the slot and took it back.',
    shows: ['entries', 'applies'],
  },
  'L2 set-spared': {
    promise: 'Drains, rebalancing and rollouts stop a ready VM of a set only while the set can spare it.',
    broken:
      'A VM was stopped while too many others were down. Look at the entries that began its move and let it leave.',
    shows: ['entries', 'applies'],
  },
  'L2 pause-holds': {
    promise: 'A paused rollout moves no further VM, and lets no further host switch.',
    broken: 'A host went on after the pause. Look at its step when the pause was applied.',
    shows: ['entries', 'applies'],
  },
  'L2 vms-return': {
    promise: 'After a reboot, a canary gets a guest, and the VMs of a set return to their spread.',
    broken: 'The rollout went on, although a VM could have returned at any time. Look at the steps after the update.',
    shows: ['entries', 'applies'],
  },
  'L2 drain-waits': {
    promise: 'A host counts as drained only when the VMs that ran there have started elsewhere.',
    broken: 'A drain reported success while its VM was down. Look at the reports about the VM after its move.',
    shows: ['entries', 'applies'],
  },
  'L2 target-starts': {
    promise: 'Drains and rebalancing stop no VM for a host on which a moved VM fails to start.',
    broken: 'A running VM was stopped for such a host. Look at the reports of that host before the move.',
    shows: ['entries', 'applies'],
  },
  'L2 vote-first': {
    promise: 'The vote moves to another host before a rollout takes the only voter.',
    broken: 'The other hosts are left without a quorum. Look at the configuration when the host got its turn.',
    shows: ['entries', 'applies'],
  },
  'no-false-divergence': {
    promise: 'A comparison names only hosts whose state is wrong.',
    broken: 'The leader compared different indexes, or trusted the wrong hosts. Look at what each host had applied.',
    shows: ['entries', 'applies'],
  },
  'divergence-named': {
    promise: 'The cluster finds a host whose state differs.',
    broken:
      'The host did not learn the index, or its hash did not reach the leader. Look at the renewals of its lease.',
    shows: ['entries', 'applies'],
  },
  'resync-durable': {
    promise: 'A fresh state survives a power cut once its host has reported it.',
    broken: 'The report came before the end of the write. Look at the last entries about that host.',
    shows: ['entries', 'applies'],
  },
  'shaping-ends': {
    promise: 'An order shapes a host for no longer than its time.',
    broken: 'A host began the order again, or with too much time. Look at the restarts of its daemon.',
    shows: ['entries', 'applies'],
  },
  'shaping-shown': {
    promise: 'The cluster shows that a host is shaped, for as long as it is.',
    broken: 'The order left the state before its host had ended it. Look at the last entries about that host.',
    shows: ['entries', 'applies'],
  },
  'full-disk-lets-go': {
    promise: 'A host whose disk is full still stops and removes the VMs that should leave it.',
    broken:
      'A VM stayed on such a host for too long. Look at the failed action of the host, and at what it tries next.',
    shows: ['applies'],
  },
  standstill: {
    promise: 'A guest that QEMU has stopped is killed without a wait. A paused guest is not killed for its health.',
    broken: 'A host took one for the other. Look at the state in the message, and at the last reports of that host.',
    shows: ['applies'],
  },
  'guest-time': {
    promise: 'An unhealthy guest is restarted after the time that its user set, whatever happens to the wall clock.',
    broken: 'It was restarted too early or too late. Look at changes of the clocks of that host.',
    shows: ['applies'],
  },
  'L1 convergence': {
    promise:
      'After the last fault, the cluster elects a leader, all hosts catch up, and every VM reaches its requested state within the stated time.',
    broken:
      'The cluster is stuck, and the message says what it still waits for. Look at the last events of the host in the message: which request does it repeat, and which host should answer?',
    shows: ['votes', 'entries', 'snapshots', 'reads'],
  },
  'access permitted': {
    promise:
      'A host allows a request by its own state. The state machine refuses it if the rights have changed since that state.',
    broken:
      'A change succeeded without the right. Look at the index at which a host allowed the request, and at the revocations after it.',
    shows: ['applies'],
  },
  'access invitation-once': {
    promise: 'The entry of a login marks its invitation as used. Only the same client can repeat that login.',
    broken: 'Two clients logged in with one invitation. Look at both requests for keyLogin.',
    shows: ['applies'],
  },
  'access no-escalation': {
    promise: 'The state machine compares each grant with the roles of the requesting user and key.',
    broken: 'A sender gave or took more than it has. Look at the grants of its user, and at the grant of its key.',
    shows: ['applies'],
  },
  'access last-admin': {
    promise:
      'The state machine refuses to disable, delete or demote the last enabled admin, except for root on a server.',
    broken: 'A user left the cluster without an admin. Look at the last changes of the other admins.',
    shows: ['applies'],
  },
  'access agents-confined': {
    promise: 'In a cluster with users, hosts take only those proposals from an agent that concern its own host.',
    broken:
      'A forbidden proposal is in the log. Look at the host that received it: did it lead, or did it pass the proposal on?',
    shows: ['entries', 'applies'],
  },
  'builds-vouched': {
    promise: 'No host uses what only a confined agent has named. Servers vouch for the sources of honest agents.',
    broken: 'A report got the wrong `agentId`, or a host ignored it. Look at the reports about that VM.',
    shows: ['applies'],
  },
  'apply as-shown': {
    promise: 'An apply does exactly what its plan has shown, or nothing.',
    broken: 'An object differs from the plan. Look at the entries between the plan and its apply.',
    shows: ['applies'],
  },
  'apply harmless': {
    promise: 'An apply keeps volumes. It takes or prunes objects only when the user asks for that.',
    broken: 'An apply went too far. Look at the collection of the object before the entry.',
    shows: ['applies'],
  },
  'secrets readers': {
    promise: 'Servers wrap a secret for an agent only while that host or a VM there needs it.',
    broken: 'A host has a secret without a reason. Look at the hosts of the VMs with that secret.',
    shows: ['applies'],
  },
  'secrets kept': {
    promise: 'A server keeps a key for each secret, and a host keeps the values that it needs.',
    broken: 'n3x has given one up. Look at the last changes of seal keys, and at the restarts of the host.',
    shows: ['applies'],
  },
  'secrets ready': {
    promise: 'A VM waits until its host has a wrap for each of its secrets. Wraps of earlier versions are dropped.',
    broken: 'A host cannot read a secret. Look at its last rotation, and at the assignment of the VM.',
    shows: ['applies'],
  },
  'no-crash': {
    promise:
      'A daemon ends when it is told to, and restarts when its disk fails. It never reaches an impossible state.',
    broken: 'A daemon reached an impossible state. Look at the last input of that host, and at its state before.',
    shows: ['entries', 'snapshots', 'writes', 'applies'],
  },
  'commands-readable': {
    promise:
      'Every voter can read every command in force. The format rises only after all of them can read the new one.',
    broken:
      'A voter must stop because its build cannot read a command. Look at the version of its build, and at the last join, downgrade or format change.',
    shows: ['entries', 'applies'],
  },
  sources: {
    promise: "A new VM gets the cluster's sources, and keeps them until a rebuild. The VMs of a set share theirs.",
    broken:
      'A VM was built from other sources. Look at the last change of the sources, and at the last update of the VM.',
    shows: ['entries', 'applies'],
  },
  'failover-never-builds': {
    promise: 'A failover goes to a ready host if one fits, and a host that says it is ready has the runner.',
    broken: 'A VM had to be built or copied after a failover. Look at its standby hosts, and at their last reports.',
    shows: ['entries', 'applies'],
  },
  'named-disks': {
    promise: 'An installer wipes only the disks that an accept names for this boot, and only once.',
    broken: 'Data is lost that nobody gave up. Look at the last accept, and at the disks of the machine.',
    shows: ['entries', 'applies'],
  },
  'accepted-keys': {
    promise: 'Only an accepted key gets a token, and no other key can use it.',
    broken: 'The wrong machine can join, or the right one cannot. Look at the reports of its install.',
    shows: ['entries', 'applies'],
  },
  'device-once': {
    promise: 'No VM gets a device that the process of another has, even a frozen one.',
    broken: 'A claim ended too early. Look at the last update or failover of the holder, and at the release.',
    shows: ['entries', 'applies'],
  },
  'notified-once': {
    promise: 'Every lasting warning and its end arrive. A notice arrives twice only after a lost answer or sender.',
    broken: "A notice was lost or repeated. Look at the leader's orders to send, and at the results of the hosts.",
    shows: ['entries', 'applies'],
  },
  'no-malformed-entry': {
    promise: 'Every host can read every committed entry.',
    broken: 'A host cannot read an entry. Look at which host proposed it, and with which version.',
    shows: ['entries', 'applies'],
  },
};
