/**
 * Warnings about losses: brief events that do lasting harm, such as a failover that lost writes. They are sent at once,
 * and outlast their causes.
 */

import { firstFew } from '../../base/first-few.ts';
import { utcText } from '../../base/utc-text.ts';
import { type ClusterEvent, givesName } from '../../model/event.ts';
import { FROZEN } from '../../model/vm/frozen.ts';
import { NOT_STOPPED } from '../../model/vm/ignored-stop.ts';
import type { StoredVolume } from '../../model/volume/volume.ts';
import type { Warning, WarningCode } from '../../model/warning/warning.ts';
import { QUORUM_LOST } from '../host/witnessed.ts';
import type { ClusterState } from '../state/state.ts';

/**
 * A warning without its severity, and with a `topic` in place of its key. The topic tells the warnings of one object
 * apart.
 */
export type Loss = Pick<Warning, 'kind' | 'name' | 'code' | 'message' | 'sinceMs'> & {
  readonly code: WarningCode;
  readonly topic: string;
};

/** Maps an event's reason to its warning code, for events that leave no other trace in the state. */
const EVENT_CODES: ReadonlyMap<string, WarningCode> = new Map([
  ['LeaseOutlived', 'LeaseOutlived'],
  ['LiveMoveLost', 'MigrationCrashed'],
  ['RolledBack', 'UpdateRolledBack'],
  ['RunnerReverted', 'RunnerReverted'],
  [NOT_STOPPED, NOT_STOPPED],
  [QUORUM_LOST, 'QuorumWasLost'],
  [FROZEN, 'VmWasFrozen'],
]);
/** Reasons of the events that follow the end of a guest. */
const AFTER_END: ReadonlySet<string> = new Set(['Stopped', 'Starting']);
/** Time in ms for which such an event is a warning. */
const EVENT_WARNING_MS = 86_400_000;
/** The same for an outage, which is over when it is reported, and leaves nothing to repair. */
const OUTAGE_WARNING_MS = 3_600_000;

/** The codes that a channel sends without its usual delay. */
export const UNDELAYED_CODES: ReadonlySet<string> = new Set<WarningCode>([
  'WritesLost',
  'DataSetAside',
  'MirrorDiffered',
  ...EVENT_CODES.values(),
]);

/** Says who has the writes in the replaced volumes `uids`, of which `first` is one, and what a user can do. */
function whereWritesAre(state: ClusterState, { uid, place }: StoredVolume, uids: readonly string[]): string {
  const deletion = `\`n3xctl volume delete ${uid}\``;
  if (place !== undefined && state.host(place.hostId) === undefined)
    return `They were in ${firstFew(uids, 2)} on ${place.host}, which has left the cluster: ${deletion} ends this warning`;
  const advice = `\`n3xctl volume show ${uid}\` says how to read them or go back, and ${deletion} discards them`;
  return `${place?.host ?? 'its former host'} keeps them in ${firstFew(uids, 2)}: ${advice}`;
}

/** Yields one warning for each failover that has lost writes, for as long as the VM and its replaced volume exist. */
export function* lostWrites(state: ClusterState): Generator<Loss> {
  // `replaced.untilMs` is set only if a failover lost writes. They lie between `afterMs` and that time.
  const withLostWrites = [...state.table('volume').all()].filter(
    ({ replaced, deleting, vmDeleted }) => replaced?.untilMs !== undefined && (deleting ?? vmDeleted) === undefined,
  );
  for (const volumes of Map.groupBy(
    withLostWrites,
    ({ formerVm, replaced }) => `${formerVm} ${replaced?.untilMs}`,
  ).values()) {
    const [first] = volumes;
    const { afterMs = 0, untilMs = 0, snapshot } = first?.replaced ?? {};
    if (first === undefined) continue;
    const uids = volumes.map(({ uid }) => uid);
    // The end is shown without its date.
    const span = `${utcText(afterMs)} to ${utcText(untilMs).slice(11)} UTC`;
    const message = `a failover lost its writes from ${span}. ${whereWritesAre(state, first, uids)}`;
    yield {
      kind: 'vm',
      name: first.formerVm,
      topic: `lost/${snapshot}`,
      code: 'WritesLost',
      message,
      sinceMs: untilMs,
    };
  }
}

/**
 * Whether a VM's rollback has not been followed by another update. False if a follow may manage the VM, because the
 * follow has its own warning.
 */
function staysRolledBack(state: ClusterState, name: string): boolean {
  const vm = state.vm(name);
  const isFollowed = vm?.collection !== undefined && state.table('follow').size > 0;
  return vm?.revision?.restores !== undefined && !isFollowed;
}

/** Whether an event is still a warning. */
function isRecent({ reason, severity, atMs, recordedAtMs }: ClusterEvent, wallMs: number): boolean {
  if (severity === 'info') return false;
  if (recordedAtMs !== undefined) return Math.abs(wallMs - recordedAtMs) < OUTAGE_WARNING_MS;
  // The last release recorded a freeze without its length.
  return reason !== FROZEN && Math.abs(wallMs - atMs) < EVENT_WARNING_MS;
}

/** Returns a warning for the newest harmful event of each reason and object, while that is recent. */
export function harmfulEvents(state: ClusterState, wallMs: number): Loss[] {
  const newest = new Map<string, Loss>();
  for (const event of state.events()) {
    const { about, reason, message, atMs, index } = event;
    const code = EVENT_CODES.get(reason);
    const { kind, name } = about;
    // Earlier events with this name were about another VM.
    if (kind === 'vm' && givesName(reason)) for (const one of EVENT_CODES.values()) newest.delete(`${one} ${name}`);
    // The guest that did not stop has ended since.
    if (kind === 'vm' && AFTER_END.has(reason)) newest.delete(`${NOT_STOPPED} ${name}`);
    if (code === undefined || !isRecent(event, wallMs)) continue;
    if (kind !== 'cluster' && kind !== 'host' && (kind !== 'vm' || state.vm(name) === undefined)) continue;
    if (code === 'UpdateRolledBack' && !staysRolledBack(state, name)) continue;
    // Each event has its own topic, so that a channel also notifies of a second event. But a drain asks a guest again
    // and again.
    const topic = code === NOT_STOPPED ? 'not-stopped' : `event/${index}`;
    newest.set(`${code} ${name}`, { kind, name, topic, code, message, sinceMs: atMs });
  }
  return [...newest.values()];
}
