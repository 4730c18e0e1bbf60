/**
 * Computes all warnings (conditions that need a person) from the cluster's state. `cluster status`, the web page and
 * all notifications show this one list.
 */

import { firstFew } from '../../base/first-few.ts';
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import type { BackupTarget } from '../../model/backup/backup-target.ts';
import type { Channel } from '../../model/channel/channel.ts';
import { isPaused, PAUSED_TEXT } from '../../model/cluster/cluster.ts';
import { outageWaitSeconds } from '../../model/cluster/outage.ts';
import { DEVICE_MISSING } from '../../model/device/device-uses.ts';
import { absenceOf } from '../../model/host/absence.ts';
import { type Host, hasKvm } from '../../model/host/host.ts';
import { contactSinceMs } from '../../model/host/missed.ts';
import { hostShapeText } from '../../model/host/shaping-text.ts';
import { shortageText } from '../../model/host/space.ts';
import type { Image } from '../../model/image/image.ts';
import { blockedText } from '../../model/network/bridge-text.ts';
import { networkProblemText } from '../../model/network/network-problem.ts';
import { COLLIDES } from '../../model/vm/claims.ts';
import { failedUnitsNow } from '../../model/vm/failed-units.ts';
import { foreignRunnerText } from '../../model/vm/foreign-runner-text.ts';
import { KEYS_PENDING } from '../../model/vm/guest-keys.ts';
import { STOP_IGNORED } from '../../model/vm/ignored-stop.ts';
import { type Vm, type VmPhase, vmVolumes } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { COPY_KINDS } from '../../model/volume/copies.ts';
import { VOLUMES_DIFFER, volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import { isPoolInMemory, poolNames } from '../../model/volume/pool.ts';
import { setAsideText } from '../../model/volume/set-aside-text.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import { NAMED_MAX, WARNING_CODES, type Warning, type WarningCode } from '../../model/warning/warning.ts';
import { hasLabels } from '../backup/due.ts';
import { backupGapProblem } from '../backup/gaps.ts';
import { keyProblems } from '../backup/key-problems.ts';
import { collisionProblem } from '../claim/collisions.ts';
import { isExpectedBack } from '../host/agents.ts';
import { divergenceAdvice } from '../host/divergence.ts';
import { imageTroubleText } from '../image/uses.ts';
import { whyUnbootable } from '../netboot/trials.ts';
import { followOf } from '../rollout/followed.ts';
import { setProgress } from '../set/progress.ts';
import { vmsOfProject } from '../state/project-use.ts';
import type { ClusterState } from '../state/state.ts';
import { effectiveStatus } from '../vm/effective.ts';
import { maintenanceProblems } from './backup-maintenance.ts';
import { carriedProblems } from './carried.ts';
import { comparisonProblems } from './comparisons.ts';
import { copiesOf } from './copies.ts';
import { notGrownProblem, unprotectedProblem } from './data-places.ts';
import { deployProblems } from './deploys.ts';
import { certificateExpiries, keyExpiries } from './expiries.ts';
import { followProblems } from './follows.ts';
import { harmfulEvents, lostWrites } from './losses.ts';
import { poolSpaceProblems } from './pool-space.ts';

const PHASE_CODES: { readonly [Phase in VmPhase]?: WarningCode } = {
  pending: 'VmPending',
  failed: 'VmFailed',
  unhealthy: 'VmUnhealthy',
  lost: 'VmLost',
};

type About = Pick<Warning, 'kind' | 'name'>;

/**
 * Returns the key that identifies a warning. A topic tells the warnings of one object apart, such as `state` or
 * `drain`.
 */
export function warningKey({ kind, name }: About, topic: string): string {
  return `${kind}/${name}/${topic}`;
}

function warning({ kind, name }: About, topic: string, code: WarningCode, message: string): Warning {
  return { key: warningKey({ kind, name }, topic), code, severity: WARNING_CODES[code], kind, name, message };
}

/**
 * Returns the code and message for a host that is lost, behind, off or unreachable. A host that joins, leaves or
 * restarts n3xd is expected to be away, and gets no warning here: each of these has its own time limit.
 */
function availabilityProblem(host: Host): [WarningCode, string] | undefined {
  const { name, membership, reachable, restarting } = host;
  if (membership !== 'lost' && (reachable || (membership !== 'voter' && membership !== 'learner'))) return undefined;
  const { code, text } = absenceOf(host);
  // A restart without a `cause` is one of n3xd alone.
  if (code === 'HostUnreachable' && restarting !== undefined && restarting.cause === undefined) return undefined;
  return [code, `${name} ${text}`];
}

/** Whether a host is away as it has announced. Its VMs are then not lost, and the host's own warning stands for them. */
function isAwayAsPlanned(host: Host | undefined): boolean {
  if (host === undefined || (host.shutdownIndex ?? host.restarting) === undefined) return false;
  const [code = 'HostOff'] = availabilityProblem(host) ?? [];
  return code === 'HostOff';
}

/**
 * Returns a message about the VMs and volumes that are on a host's disks, but missing from the cluster's state after a
 * recovery.
 */
export function unrecordedProblem({ name, facts }: Host): string | undefined {
  if (facts?.unrecorded === undefined) return undefined;
  const { volumes, vms } = facts.unrecorded;
  const parts = [
    vms.length > 0 &&
      `microVM ${firstFew(vms, 4)}. Stop its unit microvm@${vms[0]}, and move its directory out of the state directory`,
    volumes.length > 0 &&
      `volume ${firstFew(volumes, 4)}. Copy what you need, then run \`n3xctl host orphans delete ${name} ${volumes[0]}\``,
  ];
  return `${name} has newer data than the recovered state knows: ${parts.filter(Boolean).join('. It also has the ')}`;
}

/** Returns a message about the data that a host would lose in a reboot, because it is on a tmpfs. */
export function inMemoryProblem(host: Pick<Host, 'settings' | 'facts'>): string | undefined {
  const pools = poolNames(host).filter((pool) => isPoolInMemory(host, pool));
  const places = [...(host.facts?.inMemory ?? []), ...pools.map((pool) => `pool ${pool}`)];
  if (places.length === 0) return undefined;
  return `a reboot deletes all data in its ${firstFew(places, 4)}, which it keeps in memory: see docs/guides/service.md#what-must-survive-a-reboot`;
}

/** Returns a message if a VM's volumes differ from its record. */
export function differingVolumes(vm: Vm): string | undefined {
  return volumesDifferProblem(vm) ?? (vm.status.reason === VOLUMES_DIFFER ? vm.status.message : undefined);
}

/** Warns about data that removals have set aside on a host, file systems that run short, and worn or failing disks. */
function* diskWarnings(host: Host): Generator<Warning> {
  const setAside = host.facts?.setAside ?? [];
  if (setAside.length > 0) yield warning(host, 'aside', 'DataSetAside', setAsideText(host.name, setAside));
  for (const shortage of host.facts?.shortages ?? []) {
    const [topic, code] = shortage.isExhausted
      ? (['exhausted', 'SpaceExhausted'] as const)
      : (['low', 'SpaceLow'] as const);
    yield warning(host, `${topic}/${shortage.places[0]}/${shortage.resource}`, code, shortageText(shortage));
  }
  for (const { id, isFailing, message } of host.facts?.troubledDisks ?? []) {
    // Separate topics, so that a channel notifies again when a degraded disk begins to fail.
    yield isFailing
      ? warning(host, `disk/${id}`, 'DiskFailing', message)
      : warning(host, `wear/${id}`, 'DiskDegraded', message);
  }
}

function* networkWarnings(host: Host): Generator<Warning> {
  const { firewall, blockedNetworks = [], networkProblems = [] } = host.facts ?? {};
  if (firewall !== undefined) yield warning(host, 'firewall', 'FirewallBlocks', firewall);
  for (const blocked of blockedNetworks)
    yield warning(host, `network/${blocked.network}`, 'VlanBlocked', blockedText(blocked));
  for (const [network, problems] of Map.groupBy(networkProblems, (one) => one.network)) {
    const topic = network === undefined ? 'networks' : `broken/${network}`;
    yield warning(host, topic, 'NetworkBroken', problems.map(networkProblemText).join('; '));
  }
}

function* hostWarnings(host: Host): Generator<Warning> {
  const { drain, facts, shape } = host;
  const absence = availabilityProblem(host);
  if (absence !== undefined) yield { ...warning(host, 'state', ...absence), sinceMs: contactSinceMs(host) };
  if (host.divergence !== undefined) {
    const { problem, remedy } = divergenceAdvice(host);
    const differs = warning(host, 'divergence', 'StateDiffers', `${problem}: run \`${remedy}\``);
    yield { ...differs, sinceMs: host.divergence.sinceMs };
  }
  // `refusal`: the state machine keeps refusing a command of this host's own work.
  if (host.refusal !== undefined && host.reachable) {
    const { work, message } = host.refusal;
    yield warning(host, 'work', 'WorkRefused', `its work on ${work} is refused, and waits: ${message}`);
  }
  if (drain?.outcome === 'stuck' || drain?.outcome === 'expired') {
    const code = drain.outcome === 'stuck' ? 'DrainStuck' : 'DrainExpired';
    yield warning(host, 'drain', code, drain.message ?? 'VMs are left on it');
  }
  if (facts?.fence?.works === false) {
    yield warning(host, 'fence', 'FenceFailing', `its fencing watchdog fails: ${facts.fence.message}`);
  }
  if (facts?.kernelWatchdogProblem !== undefined) {
    const message = `its kernel would not reset it if a guest outlived its lease: ${facts.kernelWatchdogProblem}`;
    yield warning(host, 'kernel-watchdog', 'NoKernelWatchdog', message);
  }
  const unrecorded = unrecordedProblem(host);
  if (unrecorded !== undefined) yield warning(host, 'unrecorded', 'NewerOnDisk', unrecorded);
  if (facts?.joinProblem !== undefined) yield warning(host, 'join', 'JoinRefused', facts.joinProblem);
  const inMemory = inMemoryProblem(host);
  if (inMemory !== undefined) yield warning(host, 'memory', 'DataInMemory', inMemory);
  // `doubt`: a probe of the host, such as the test of KVM, gives no answer.
  if (facts?.doubt !== undefined) yield warning(host, 'probe', 'ProbeFailing', facts.doubt.message);
  yield* networkWarnings(host);
  // `shape`: the host's traffic is shaped with a link profile, which imitates a slow or lossy link.
  if (shape !== undefined) {
    // A separate topic, so that a channel also notifies of a failure that comes later.
    const [topic, code] =
      shape.step === 'failed' ? (['unshaped', 'ShapingFailed'] as const) : (['shape', 'HostShaped'] as const);
    yield { ...warning(host, topic, code, hostShapeText(host.name, shape)), sinceMs: shape.sinceMs };
  }
  for (const { name, failure, health: { degraded, keptSpace } = {} } of facts?.pools ?? []) {
    if (degraded) yield warning(host, `degraded/${name}`, 'PoolDegraded', `its pool ${name} works, but ${degraded}`);
    if (keptSpace) yield warning(host, `kept/${name}`, 'PoolSpaceKept', `in its pool ${name}, ${keptSpace}`);
    if (failure === undefined) continue;
    const message = `it cannot use its pool ${name}: ${failure.message}`;
    yield { ...warning(host, `pool/${name}`, 'PoolFailed', message), sinceMs: failure.sinceMs };
  }
}

/**
 * Warns about hosts that have joined again, and no longer get the secrets that were delivered to their name. They may
 * still need them, but only a user can decide to trust them again.
 */
function* secretDeliveryWarnings(state: ClusterState): Generator<Warning> {
  const dropped = [...state.table('secret').all()].flatMap(({ name, droppedHosts = [] }) =>
    droppedHosts.map((host) => ({ host, name })),
  );
  for (const [hostName, secrets] of Map.groupBy(dropped, ({ host }) => host)) {
    const host = state.hostByName(hostName);
    if (host === undefined || host.membership === 'leaving') continue;
    const names = secrets.map(({ name }) => name);
    const message = `it has joined again, and no longer gets ${firstFew(names, NAMED_MAX)}: run \`n3xctl secret deliver SECRET HOST...\` with all hosts that need it`;
    yield warning(host, 'secrets', 'SecretNotDelivered', message);
  }
}

/** The warnings about a backup target. */
export function* targetWarnings(target: BackupTarget): Generator<Warning> {
  const { name, unreadable, pruneFailure } = target;
  if (unreadable !== undefined) {
    const check = `n3xctl backup verify --target ${name}`;
    yield warning(target, 'data', 'BackupUnreadable', `${unreadable.message}; after the repair, run \`${check}\``);
  }
  if (target.state?.failure !== undefined) {
    yield warning(target, 'state', 'StateNotSaved', `it lacks the cluster's newest state: ${target.state.failure}`);
  }
  if (pruneFailure !== undefined) {
    yield warning(target, 'prune', 'BackupPruneFailed', `old backups are not deleted: ${pruneFailure}`);
  }
}

/** Warns if a schedule's labels match no VM, so that a typo or a changed label cannot end the backups unnoticed. */
function* scheduleWarnings(state: ClusterState, schedule: BackupSchedule): Generator<Warning> {
  const { select } = schedule.settings;
  const labels = Object.entries(select).map((label) => label.join('='));
  if (labels.length === 0) return;
  for (const vm of vmsOfProject(state, projectOf(schedule.name))) if (hasLabels(vm, select)) return;
  yield warning(schedule, 'backup', 'ScheduleEmpty', `it backs up nothing, because no VM has ${labels.join(' and ')}`);
}

/** The warnings about follows at the wall-clock time `wallMs`. */
export function* warningsOfFollows(state: ClusterState, wallMs: number): Generator<Warning> {
  for (const follow of state.table('follow').all()) {
    for (const { topic, code, message } of followProblems(state, follow, wallMs))
      yield warning(follow, topic, code, message);
  }
}

/**
 * The warnings about the maintenance tasks of backup schedules (copies to a second target, checks and restore tests) at
 * the wall-clock time `wallMs`.
 */
export function* maintenanceWarnings(state: ClusterState, wallMs: number): Generator<Warning> {
  for (const schedule of state.table('backupschedule').all()) {
    for (const [type, { code, message }] of maintenanceProblems(state, schedule, wallMs))
      yield warning(schedule, type, code, message);
  }
}

/** The warnings about what was or may have been lost, at the wall-clock time `wallMs`. */
export function lossWarnings(state: ClusterState, wallMs: number): Warning[] {
  const all = [...lostWrites(state), ...harmfulEvents(state, wallMs), ...comparisonProblems(state, wallMs)];
  return all.map((loss) => ({ ...warning(loss, loss.topic, loss.code, loss.message), sinceMs: loss.sinceMs }));
}

function expiryWarnings(state: ClusterState, wallMs: number): Warning[] {
  const all = [...keyExpiries(state, wallMs), ...certificateExpiries(state, wallMs)];
  return all.map((one) => warning(one, one.topic, one.code, one.message));
}

function* imageWarnings(state: ClusterState, image: Image): Generator<Warning> {
  const trouble = imageTroubleText(image);
  // An image has `content` once it was made. From then on, it can be lost, or fail to reach a host.
  const failingCopy = image.content && image.copies.find(({ problem }) => problem);
  if (trouble !== undefined)
    yield warning(image, 'state', image.content ? 'ImageLost' : 'ImageFailed', `it ${trouble}`);
  else if (failingCopy !== undefined) {
    const host = state.host(failingCopy.hostId)?.name ?? 'a host';
    yield warning(image, 'state', 'ImageCopyFailing', `it does not reach ${host}: ${failingCopy.problem}`);
  }
}

/** Why a mirrored volume would not survive the loss of one of its hosts. */
function mirrorProblem(state: ClusterState, { uid, name, mirror, place }: VmVolume): string | undefined {
  if (mirror?.peer === undefined) return undefined;
  const { peer } = mirror;
  const problem = `the second image of volume ${name} on ${peer.host} is ${peer.inSync ? 'unreachable' : 'out of date'}`;
  // When the disk of the VM's host fails, the guest continues with the peer's image alone. The peer then stays in sync,
  // so check the host's own image too.
  const members = state.table('mirror').get(mirror.name)?.members;
  const localProblem = members?.find(({ hostId }) => hostId === place?.hostId)?.problem;
  if (localProblem !== undefined && state.host(peer.hostId)?.reachable === true)
    return `the mirror of volume ${name} has a problem on ${place?.host}: ${localProblem}`;
  if (state.host(peer.hostId)?.reachable === true) return peer.inSync ? undefined : problem;
  const replace = state.hostCount > 2 ? `, or run \`n3xctl volume replace-peer ${uid}\`` : '';
  return `${problem}: bring ${peer.host} back${replace}`;
}

/** The message of a VM's warning `MirrorDegraded`. */
export function degradedMirror(state: ClusterState, vm: Vm): string | undefined {
  return vm.deleting ? undefined : vmVolumes(vm).flatMap((volume) => mirrorProblem(state, volume) ?? [])[0];
}

/** Why the last message of a channel did not arrive; undefined if it did. */
export function channelProblem({ last }: Channel): string | undefined {
  return last?.failure === undefined ? undefined : `${last.host} could not send: ${last.failure}`;
}

/** Warns while agent hosts that were lost in an outage are still expected back. */
function* outageWarnings(state: ClusterState): Generator<Warning> {
  const { cluster } = state;
  const missing = [...state.hostIds('unreachable')].map((id) => state.host(id));
  const count = missing.filter((host) => host?.inOutage && isExpectedBack(host)).length;
  if (cluster === undefined || count === 0) return;
  const problemText = `most agent hosts were lost together, and ${count} ${count === 1 ? 'is' : 'are'} still away: check the link of the servers`;
  const waitText = `Each agent host keeps its VMs for ${outageWaitSeconds(cluster.settings)} s (outage-wait), or until \`n3xctl host evacuate\``;
  yield warning(cluster, 'agents', 'AgentsLost', `${problemText}. ${waitText}`);
}

/** The warnings that do not depend on the time, apart from those of VMs. */
export function* clusterWarnings(state: ClusterState): Generator<Warning> {
  yield* outageWarnings(state);
  if (state.cluster !== undefined && isPaused(state.cluster))
    yield warning(state.cluster, 'paused', 'ClusterPaused', PAUSED_TEXT);
  yield* secretDeliveryWarnings(state);
  for (const host of state.hosts()) {
    yield* hostWarnings(host);
    yield* diskWarnings(host);
    for (const { topic, code, message } of deployProblems(state, host)) yield warning(host, topic, code, message);
    for (const { topic, code, message } of poolSpaceProblems(state, host))
      yield warning(host, topic, code, `its ${message}`);
    const why = whyUnbootable(state, host);
    if (why !== undefined)
      yield warning(host, 'netboot', 'NetbootFailing', `it would not come back from a reboot: ${why}`);
  }
  for (const install of state.table('install').all()) {
    if (install.step === 'failed') yield warning(install, 'state', 'InstallFailed', install.message);
  }
  for (const rollout of state.table('rollout').all()) {
    // A follow that is not paused reverts its rollout, and has its own warning.
    const follow = followOf(state, rollout);
    if (rollout.state === 'paused' && (follow === undefined || follow.paused))
      yield warning(rollout, 'state', 'RolloutPaused', rollout.message);
  }
  for (const set of state.table('vmset').all()) {
    const { noRoom } = setProgress(state, set);
    // Sets share their names with VMs.
    if (noRoom !== undefined)
      yield warning({ kind: 'vm', name: set.name }, 'members', 'SetIncomplete', `a VM of the set ${noRoom}`);
  }
  for (const target of state.table('backuptarget').all()) {
    yield* targetWarnings(target);
    yield* keyProblems(state, target).map(({ topic, code, message }) => warning(target, topic, code, message));
  }
  for (const schedule of state.table('backupschedule').all()) yield* scheduleWarnings(state, schedule);
  for (const image of state.table('image').all()) yield* imageWarnings(state, image);
  for (const channel of state.table('channel').all()) {
    const problem = channelProblem(channel);
    if (problem !== undefined) yield warning(channel, 'state', 'ChannelFailing', problem);
  }
}

/** Whether a VM is emulated although its host has KVM, and its spec does not ask for emulation. */
function isNeedlesslyEmulated(state: ClusterState, { spec, status, assignment }: Vm): boolean {
  // A user's own flake may ask for it.
  if (status.emulated !== true || spec.placement.emulate === true || spec.source.kind === 'flake') return false;
  return hasKvm(state.host(assignment?.hostId) ?? {});
}

/** The warnings about a VM at the wall-clock time `wallMs`. */
export function vmWarnings(state: ClusterState, vm: Vm, wallMs: number): Warning[] {
  const ownHost = state.host(vm.assignment?.hostId);
  const { phase, reason, message, sinceMs } = effectiveStatus(vm, ownHost);
  const code = phase === 'lost' && isAwayAsPlanned(ownHost) ? undefined : PHASE_CODES[phase];
  const found: Warning[] = [];
  if (code !== undefined) found.push({ ...warning(vm, 'state', code, message || `it is ${phase}`), sinceMs });
  const differs = differingVolumes(vm);
  if (differs !== undefined) found.push(warning(vm, 'volumes', VOLUMES_DIFFER, differs));
  if (reason === DEVICE_MISSING) found.push(warning(vm, 'device', DEVICE_MISSING, message));
  if (reason === STOP_IGNORED) found.push(warning(vm, 'stop', STOP_IGNORED, message));
  if (reason === KEYS_PENDING) found.push(warning(vm, 'keys', KEYS_PENDING, message));
  if (vm.status.foreignRunner !== undefined)
    found.push(warning(vm, 'runner', 'ForeignRunner', `it ${foreignRunnerText(vm.name)}`));
  for (const host of vm.status.evaluated?.taps === undefined ? [] : state.hosts()) {
    const tap = host.unmetNeeds?.taps.find(({ uid }) => uid === vm.uid);
    if (tap !== undefined)
      found.push(warning(vm, `tap/${host.name}`, 'TapUnconnected', `on ${host.name}, ${tap.message}`));
  }
  if (vm.status.clockNotSet === true) {
    const late = `its clock may be behind, because its guest agent did not set it after a pause: see \`n3xctl vm show ${vm.name}\``;
    found.push(warning(vm, 'clock', 'ClockNotSet', late));
  }
  const units = failedUnitsNow(vm.status);
  if (units.length > 0) {
    const failed = `${firstFew(units, 3)} failed in the guest: run \`systemctl status --failed\` there`;
    found.push(warning(vm, 'units', 'UnitsFailed', failed));
  }
  if (isNeedlesslyEmulated(state, vm)) {
    const slow = `it is emulated and slow, because it started before its host had KVM: run \`n3xctl vm restart ${vm.name}\``;
    found.push(warning(vm, 'cpu', 'VmEmulated', slow));
  }
  const copies = copiesOf(state, vm, wallMs);
  for (const kind of COPY_KINDS) {
    const problem = copies[kind]?.problem;
    // The backup target has that warning, once for all its VMs.
    if (problem !== undefined && problem.code !== 'BackupUnreadable')
      found.push(warning(vm, kind, problem.code, problem.message));
  }
  const gaps = backupGapProblem(state, vm);
  if (gaps !== undefined) found.push(warning(vm, 'gaps', 'BackupPartial', gaps));
  const small = notGrownProblem(state, vm);
  if (small !== undefined) found.push(warning(vm, 'size', 'DiskNotGrown', small));
  const unprotected = unprotectedProblem(vm);
  if (unprotected !== undefined) found.push(warning(vm, 'data', 'DataUnprotected', unprotected));
  for (const [code, message] of carriedProblems(state, vm)) found.push(warning(vm, code, code, message));
  const collision = collisionProblem(state, vm);
  if (collision !== undefined) found.push(warning(vm, 'claims', COLLIDES, collision));
  const degraded = degradedMirror(state, vm);
  if (degraded !== undefined) found.push(warning(vm, 'mirror', 'MirrorDegraded', degraded));
  return found;
}

/** All warnings at the wall-clock time `wallMs`, apart from those of {@link vmWarnings}. */
export function generalWarnings(state: ClusterState, wallMs: number): Warning[] {
  return [
    ...clusterWarnings(state),
    ...lossWarnings(state, wallMs),
    ...warningsOfFollows(state, wallMs),
    ...maintenanceWarnings(state, wallMs),
    ...expiryWarnings(state, wallMs),
  ];
}

/** All warnings at the wall-clock time `wallMs`. */
export function warningsOf(state: ClusterState, wallMs: number): Warning[] {
  const found = generalWarnings(state, wallMs);
  for (const vm of state.vms()) found.push(...vmWarnings(state, vm, wallMs));
  return found;
}

/**
 * Keeps at most `NAMED_MAX` warnings of each code, and replaces the rest with one summary warning. The warnings in
 * `named` are already reported, and count towards that limit, except summaries, which have a `count`.
 */
export function foldWarnings(state: ClusterState, all: readonly Warning[], named: readonly Warning[] = []): Warning[] {
  const name = state.cluster?.name ?? '';
  return [...Map.groupBy(all, ({ code }) => code)].flatMap(([code, group]): Warning[] => {
    const room = Math.max(0, NAMED_MAX - named.filter((one) => one.code === code && one.count === undefined).length);
    const first = group[room];
    if (first === undefined) return group;
    const { severity } = first;
    const count = group.length - room;
    const message = `${count} more, such as ${first.kind} ${first.name}`;
    return [...group.slice(0, room), { key: `more/${code}`, code, severity, kind: 'cluster', name, message, count }];
  });
}
