/**
 * Applies a merge: the only host of another cluster joins, and its objects become this cluster's. One entry does all of
 * that, or nothing.
 */
import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { type Cluster, lineageOf } from '../../model/cluster/cluster.ts';
import { MERGES_MAX, type Merge, reservedBy } from '../../model/cluster/merge.ts';
import type { Host } from '../../model/host/host.ts';
import type { Subject } from '../../model/object.ts';
import type { SubjectKind, Subjects } from '../../model/object-kinds.ts';
import { NO_AMOUNTS } from '../../model/project/project.ts';
import { aboutHost } from '../about.ts';
import { declarables } from '../collection/members.ts';
import { applyHostJoin, joinRefusal } from '../host/host.ts';
import { applyLinkProfileCreate } from '../network/profiles.ts';
import { amountText, excesses } from '../project/quota.ts';
import { ClusterState } from '../state/state.ts';
import { Transaction } from '../state/transaction.ts';
import { done, no, unchanged, type Verdict } from '../verdict.ts';
import type { Arrival, Problem } from './arrival.ts';
import { objectText } from './belongings.ts';
import type { Belongings, MergeCommand } from './commands.ts';
import { fateOf, KINDS_IN_ORDER } from './fates.ts';
import { mergedHost } from './host-record.ts';
import { indexesIn, Renumbering } from './renumbering.ts';
import { mergedHostId, openTicket, TICKET_ENDED } from './ticket.ts';
import { chosenPortsOf } from './vms.ts';

type HostMerge = MergeCommand<'hostMerge'>;

function clusterOf({ cluster }: ClusterState): Cluster {
  assert(cluster !== undefined, 'a host joins a cluster');
  return cluster;
}

/** Why the host cannot join with belongings, whatever these collide with. It reads little, and checks the token first. */
export function admissionRefusal(
  state: ClusterState,
  atMs: number,
  command: Omit<HostMerge, 'ticket' | 'sameSecrets'>,
) {
  const cluster = clusterOf(state);
  const { name, belongings } = command;
  const known = state.hostByPeer(command.peerId);
  const refusal = joinRefusal(state, atMs, command, cluster);
  if (refusal !== undefined) return refusal;
  if (lineageOf(belongings.cluster).some((id) => lineageOf(cluster).includes(id))) {
    const message = `the cluster of host ${name} is another version of this one, so their objects cannot be added up: if this one has replaced it, join with --abandon`;
    return no(ERROR_CODES.alreadyMember, message);
  }
  if (known !== undefined) {
    const message = `the cluster still has this host as ${known.name}: there, delete its VMs, and run \`n3xctl host delete ${known.name}\``;
    return no(ERROR_CODES.conflict, message, { kind: 'host', name: known.name });
  }
  if (belongings.cluster.commandFormat !== cluster.commandFormat) {
    const message = `the cluster uses command format ${cluster.commandFormat}, and that of host ${name} uses ${belongings.cluster.commandFormat}: finish the upgrade of both first`;
    return no(ERROR_CODES.version, message);
  }
  // A server may propose every command anyway. An agent could get at secrets and other hosts through any object.
  const role = state.table('token').get(command.tokenId)?.role ?? command.settings.role;
  if (role !== 'agent' || belongings.objects.length === 0) return undefined;
  const message = `host ${name} would join as an agent, which may bring nothing: use a token from \`n3xctl token create --role auto\`, and then run \`n3xctl host set ${name} --role agent\``;
  return no(ERROR_CODES.refused, message, { name });
}

function bring<Kind extends SubjectKind>(arrival: Arrival, kind: Kind, object: Subjects[Kind]): Problem {
  const fate = fateOf(kind);
  return typeof fate.bring === 'function' ? fate.bring(arrival, object) : undefined;
}

/** Adds the objects, or says which cannot come, and why. */
function bringObjects(tx: Transaction, host: Host, command: HostMerge, renumbering: Renumbering): Problem {
  const { state } = tx;
  const { belongings, sameSecrets } = command;
  const chosenPorts = new Set([...state.vms()].flatMap(chosenPortsOf));
  const arrival: Arrival = { tx, host, sameSecrets, spareKeys: new Set(), chosenPorts };
  const collections = new Set(declarables(state).map(({ collection }) => collection?.name));
  for (const { name, links } of belongings.cluster.linkProfiles ?? []) {
    const entry = { cluster: clusterOf(state), term: 0 };
    const verdict = applyLinkProfileCreate(tx, { type: 'linkProfileCreate', name, links }, entry);
    if (!verdict.ok) return `its link profiles: ${verdict.error.message}`;
  }
  const byKind = Map.groupBy(belongings.objects, ({ kind }) => kind);
  for (const own of KINDS_IN_ORDER.flatMap((kind) => byKind.get(kind) ?? [])) {
    const object = renumbering.object<Subject>(own, { from: belongings.host.id, to: host.id });
    const collection = 'collection' in object && !state.current(object) ? object.collection?.name : undefined;
    // The next apply of either set of files would delete the objects of the other.
    const problem =
      collection !== undefined && collections.has(collection)
        ? `the cluster has a collection ${collection} too, without it. Apply the files of one under another name, with --take`
        : bring(arrival, object.kind, object);
    if (problem !== undefined) return `${objectText(own.kind, own)}: ${problem}`;
  }
  return undefined;
}

/** The first project that this entry has taken beyond a quota. `before` has the usage of those with quotas. */
function quotaProblem(state: ClusterState, before: ReadonlyMap<string, typeof NO_AMOUNTS>): Problem {
  for (const [name, used] of before) {
    const now = state.indexes.projectUse(name).used;
    const quotas = state.table('project').get(name)?.quotas ?? {};
    const excess = excesses(quotas, NO_AMOUNTS, now).find(({ resource }) => now[resource] > used[resource]);
    if (excess === undefined) continue;
    const limit = amountText(excess.resource, excess.maximum);
    return `its objects: project ${name} may have ${limit} at most. Raise that in both clusters with \`n3xctl project set\``;
  }
  return undefined;
}

function mergeRecord(tx: Transaction, { name, ticket, belongings }: HostMerge): Merge {
  const { cluster, lastIndex, objects } = belongings;
  const earlier = (cluster.recoveries ?? []).map((one) => ({ id: one.fromClusterId, lastIndex: one.lastIndex }));
  const schedules = objects.flatMap((one) => {
    if (one.kind !== 'backupschedule' || one.createdIndex === undefined) return [];
    const to = tx.state.table('backupschedule').get(one.name)?.createdIndex;
    const aging = one.agingIndex;
    return to === undefined ? [] : { name: one.name, from: one.createdIndex, to, ...(aging && { aging }) };
  });
  const projects = objects.flatMap((one) =>
    one.kind === 'project' ? { name: one.name, from: one.createdIndex ?? 0 } : [],
  );
  return {
    host: name,
    atMs: tx.atMs,
    index: tx.index,
    ticket,
    clusters: [...earlier, { id: cluster.id, lastIndex }].slice(-MERGES_MAX),
    schedules: schedules.slice(0, MERGES_MAX),
    projects: projects.slice(0, MERGES_MAX),
  };
}

/** What some belongings are, in a few words: "2 VMs and 5 other objects". */
export function belongingsText({ objects }: Pick<Belongings, 'objects'>): string {
  const vms = objects.filter(({ kind }) => kind === 'vm').length;
  const others = objects.length - vms;
  return `${vms} VM${vms === 1 ? '' : 's'} and ${others} other object${others === 1 ? '' : 's'}`;
}

/** Admits the host and adds its objects. After a refusal, the caller must undo the changes. */
function merge(tx: Transaction, command: HostMerge, reserved: readonly number[]): Verdict {
  const { state } = tx;
  const { belongings, name } = command;
  const refusal = admissionRefusal(state, tx.atMs, command);
  if (refusal !== undefined) return refusal;
  applyHostJoin(tx, { ...command, type: 'hostJoin' }, { cluster: clusterOf(state), term: 0 });
  const joined = state.hostByPeer(command.peerId);
  assert(joined !== undefined, 'the host was admitted');
  const host = tx.put({ ...joined, mergeTicket: command.ticket });
  if (host.settings.role !== 'agent') {
    const renumbering = new Renumbering(belongings, reserved);
    tx.put(mergedHost(tx, host, belongings, renumbering));
    const projects = [...state.table('project').all()];
    const usage = new Map(projects.map((one) => [one.name, { ...state.indexes.projectUse(one.name).used }]));
    const problem = bringObjects(tx, host, command, renumbering) ?? quotaProblem(state, usage);
    if (problem !== undefined) return no(ERROR_CODES.conflict, `host ${name} cannot bring ${problem}`, { name });
    const cluster = clusterOf(state);
    tx.put({ ...cluster, merges: [...(cluster.merges ?? []), mergeRecord(tx, command)].slice(-MERGES_MAX) });
  }
  tx.event(aboutHost(host), 'Merged', `brought ${belongingsText(belongings)} from cluster ${belongings.cluster.id}`);
  if (belongings.leftBehind !== undefined)
    tx.event(aboutHost(host), 'LeftBehind', `did not bring ${belongings.leftBehind}`, 'warning');
  return done({ hostId: host.id });
}

/** Applies `hostMerge`. */
export function applyHostMerge(tx: Transaction, command: HostMerge): Verdict {
  const hostId = mergedHostId(tx.state, command);
  if (hostId !== undefined) return unchanged({ hostId });
  const ticket = openTicket(tx.state, command);
  const reserved = ticket === undefined ? [] : reservedBy(ticket);
  if (reserved.length < indexesIn(command.belongings).length) return TICKET_ENDED;
  return tx.allOrNothing(() => merge(tx, command, reserved));
}

/** Why a merge would be refused now, before it has a ticket. Changes nothing. The cost grows with the state. */
export function mergeRefusal(state: ClusterState, atMs: number, command: Omit<HostMerge, 'ticket'>) {
  const copy = new ClusterState(state.limits);
  for (const record of state.objects()) if (record.kind !== 'event' && record.kind !== 'request') copy.put(record);
  const reserved = indexesIn(command.belongings).map((_, at) => state.index + 1 + at);
  copy.advance(state.index + reserved.length + 1);
  const verdict = merge(new Transaction(copy, copy.index, atMs), { ...command, ticket: state.index }, reserved);
  return verdict.ok ? undefined : verdict;
}
