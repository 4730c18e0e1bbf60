/** Turns the sightings of hosts into events with their real times. */
import { firstFew } from '../../base/first-few.ts';
import { utcText } from '../../base/utc-text.ts';
import { roughDuration } from '../../model/duration.ts';
import type { ClusterEvent } from '../../model/event.ts';
import type { Host } from '../../model/host/host.ts';
import { leaderLimitMs, leaseTimingOf } from '../../model/host/lease-timing.ts';
import type { FormerFreeze, Sighting } from '../../model/host/witness.ts';
import { FROZEN } from '../../model/vm/frozen.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { aboutHost, aboutVm } from '../about.ts';
import type { Entry } from '../kind.ts';
import type { Transaction } from '../state/transaction.ts';
import { isConfined } from '../user/guarded.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/** The reason of the event with which an outage begins. */
export const QUORUM_LOST = 'QuorumLost';
/** Up to this many ms, a length is given in seconds. */
const EXACT_MS = 600_000;
/** Two reports of one freeze or outage differ by less than this many ms. */
const SAME_TIME_MS = 2_000;

type Outage = Extract<Sighting, { type: 'outage' }>;

function lengthText(fromMs: number, untilMs: number): string {
  const ms = Math.max(0, untilMs - fromMs);
  return ms < EXACT_MS ? `${Math.round(ms / 1000)}s` : roughDuration(ms);
}

function spanText({ fromMs, untilMs }: Sighting, atLeast = ''): string {
  return `for ${atLeast}${lengthText(fromMs, untilMs)}, from ${utcText(fromMs)} UTC`;
}

/** Notes since when a host has been away that was not back with the quorum. */
function noteMissed(tx: Transaction, host: Host, fromMs: number, outage: Outage): void {
  // With a quorum, the leader has heard it, whatever the witness saw.
  const sinceMs = Math.max(fromMs, outage.fromMs);
  const { settings, longestLeaseMs = 0 } = tx.state.cluster ?? {};
  const leaseEndMs = sinceMs + Math.max(leaderLimitMs(leaseTimingOf(settings)), longestLeaseMs);
  const isLeaseKnown = !outage.isSinceStart && outage.hasLongLeases === undefined;
  tx.put({ ...host, missed: { sinceMs, outageEndMs: outage.untilMs, ...(isLeaseKnown && { leaseEndMs }) } });
}

function recordOutage(tx: Transaction, { name: witness }: Host, cluster: string, outage: Outage): void {
  const about = { kind: 'cluster', name: cluster } as const;
  const absent = new Set(outage.lostIds.flatMap((id) => tx.state.host(id)?.name ?? []));
  for (const { hostId, fromMs, untilMs } of outage.absences) {
    const host = tx.state.host(hostId);
    if (host === undefined) continue;
    absent.add(host.name);
    tx.event(aboutHost(host), 'HostAway', `${witness} has no connection to it`, 'info', fromMs);
    if (untilMs === undefined) noteMissed(tx, host, fromMs, outage);
    else
      tx.event(
        aboutHost(host),
        'HostBack',
        `${witness} reaches it after ${lengthText(fromMs, untilMs)}`,
        'info',
        untilMs,
      );
  }
  const cause = absent.size === 0 ? '' : `: ${witness} did not reach ${firstFew([...absent], 4)}`;
  const message = `it had no quorum ${spanText(outage, outage.isSinceStart ? 'at least ' : '')}${cause}`;
  tx.event(about, QUORUM_LOST, message, outage.isPlanned ? 'info' : 'error', outage.fromMs);
  tx.event(about, 'QuorumBack', 'it has a quorum again', 'info', outage.untilMs);
}

/** Whether the quorum needed this witness while it heard no leader, and no other has told of that time. */
function showsHungLeader(
  { state }: Transaction,
  witness: Host,
  { lostIds, absences, fromMs, untilMs }: Outage,
): boolean {
  const away = new Set([...lostIds, ...absences.flatMap((one) => (one.untilMs === undefined ? one.hostId : []))]);
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter');
  const others = voters.filter(({ id }) => id !== witness.id && !away.has(id));
  if (witness.membership !== 'voter' || others.length > voters.length / 2) return false;
  const isTold = ({ reason, atMs }: ClusterEvent) =>
    reason === QUORUM_LOST && atMs >= fromMs - SAME_TIME_MS && atMs < untilMs;
  return ![...state.events()].some(isTold);
}

/** A confined host speaks only for its own VMs. */
function speaksFor(tx: Transaction, { id }: Host, vm: Vm): boolean {
  return vm.assignment?.hostId === id || !isConfined(tx.state, id);
}

function recordFreeze(tx: Transaction, host: Host, freeze: Extract<Sighting, { type: 'freeze' }>): void {
  const { name, uid, fromMs, untilMs, isThawed } = freeze;
  const vm = tx.state.vm(name);
  const isAboutVm = vm?.uid === uid && speaksFor(tx, host, vm);
  const about = isAboutVm ? aboutVm(name) : aboutHost(host);
  const who = isAboutVm ? 'it' : `VM ${name}`;
  const message = `${who} was frozen ${spanText(freeze)}, because ${host.name} had no lease`;
  tx.event(about, FROZEN, isThawed ? message : `${message}, and did not resume there`, 'warning', fromMs);
  if (isThawed) tx.event(about, 'Thawed', `${who} resumes after ${lengthText(fromMs, untilMs)}`, 'info', untilMs);
}

/** The note of a freeze stays on disk, so this records only what the history reaches back to, and lacks. */
function recordFormerFreezes(tx: Transaction, host: Host, freezes: readonly FormerFreeze[]): void {
  const events = [...tx.state.events()];
  const oldestMs = events[0]?.recordedAtMs ?? events[0]?.atMs ?? 0;
  const known = events.filter(({ reason }) => reason === FROZEN);
  for (const { name, fromMs } of freezes) {
    const vm = tx.state.vm(name);
    if (vm === undefined || !speaksFor(tx, host, vm) || fromMs < Math.max(oldestMs, vm.createdAtMs)) continue;
    if (known.some(({ about, atMs }) => about.name === name && Math.abs(atMs - fromMs) < SAME_TIME_MS)) continue;
    const message = `it was frozen from ${utcText(fromMs)} UTC, because ${host.name} had no lease, and did not resume before that host went down`;
    tx.event(aboutVm(name), FROZEN, message, 'warning', fromMs);
  }
}

/** After a power cut of all hosts, this may be all that tells of it. The first report only names the present boot. */
function recordBoot(tx: Transaction, host: Host, { fromMs, freezes }: Extract<Sighting, { type: 'boot' }>): void {
  if (host.machineBootId === undefined) return;
  if (freezes !== undefined) recordFormerFreezes(tx, host, freezes);
  tx.event(aboutHost(host), 'Booted', 'was off or has rebooted, which has ended its guests', 'info', fromMs);
}

/** Applies `hostWitnessed`. Each sighting counts once, and each outage once for all hosts. */
export function applyHostWitnessed(
  tx: Transaction,
  { hostId, after, sightings }: HostCommand<'hostWitnessed'>,
  { cluster, term }: Entry,
): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const knownCount = host.witnessed?.bootId === after.bootId ? host.witnessed.count : 0;
  const fresh = sightings.slice(Math.max(0, knownCount - after.count));
  if (fresh.length === 0) return unchanged();
  const { machineBootId = host.machineBootId } = fresh.find((one) => one.type === 'boot') ?? {};
  const witnessed = { bootId: after.bootId, count: after.count + sightings.length };
  tx.put({ ...host, witnessed, ...(machineBootId !== undefined && { machineBootId }) });
  for (const sighting of fresh) {
    if (sighting.type === 'freeze') recordFreeze(tx, host, sighting);
    else if (sighting.type === 'boot') recordBoot(tx, host, sighting);
    else if (isConfined(tx.state, hostId))
      tx.event(aboutHost(host), 'NoLeader', `it knew no leader ${spanText(sighting)}`, 'info', sighting.fromMs);
    // A leader that has lost its quorum steps down, so the end of an outage has a later term, unless that leader hung.
    else if (sighting.term < term && sighting.term >= (cluster.outageTerm ?? 0)) {
      tx.put({ ...cluster, outageTerm: term });
      recordOutage(tx, host, cluster.name, sighting);
    } else if (sighting.term === term && showsHungLeader(tx, host, sighting))
      recordOutage(tx, host, cluster.name, sighting);
  }
  return done();
}
