/**
 * The audit line of a log entry. It depends only on the entry and the state, so it is equal on all hosts. Hosts compare
 * these lines, so the line of an existing command format must never change.
 */

import type { AuditedChange } from '../model/user/audit.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import type { ApplyOutcome } from './apply.ts';
import type { Command, Proposal } from './command.ts';
import { needsOf } from './command-needs.ts';
import { FIRST_ENTRY_FORMAT } from './format-range.ts';
import { inForce } from './in-force.ts';
import { isOutdated, volumeProjects } from './permit.ts';
import { inOrder } from './state/in-order.ts';
import type { ClusterState } from './state/state.ts';
import { ownerOf, volumeOf } from './volume/volume-of.ts';

/** Fields that say which object is meant. */
const IDENTIFYING_FIELDS: ReadonlySet<string> = new Set(['type', 'kind', 'name', 'id', 'uid', 'ifModifiedIndex']);
/** Request ids of the commands that a loop proposes on its own. */
const OWN_REQUEST = /^h\d+\./;

/**
 * Returns who sent a proposal, or undefined for a host's own command. The user of an entry in the first format is
 * `unknown`.
 */
function principalOf({ by, command, format, requestId }: Proposal): string | undefined {
  if (by !== undefined) return by.principal;
  if (command.type === 'hostJoin' || command.type === 'hostMerge') return `token:${command.tokenId}`;
  if (format !== FIRST_ENTRY_FORMAT || OWN_REQUEST.test(requestId)) return undefined;
  const needs = needsOf(command);
  return needs === 'host' || needs === 'server' ? undefined : 'unknown';
}

/** Returns the names of the fields that differ between two objects, each with the prefix. */
function differingFields(prefix: string, next: object, before: object = {}): string[] {
  const text = (of: object, field: string): string => JSON.stringify(inOrder({ value: Reflect.get(of, field) }));
  return Object.keys({ ...before, ...next })
    .filter((field) => text(before, field) !== text(next, field))
    .map((field) => `${prefix}.${field}`);
}

/**
 * Returns the names of the fields that a command sets. All names come from schemas or are checked by them. Keys of
 * labels and annotations are free text from users, and are left out.
 */
function fieldsOf(state: ClusterState, command: Command): string[] {
  if (command.type === 'vmUpdate') {
    return [
      ...differingFields('spec', command.spec, state.vm(command.name)?.spec),
      ...(command.rebuild ? ['rebuild'] : []),
    ];
  }
  if (command.type === 'collectionApply') {
    return command.items.flatMap(({ name, steps, volumes }) =>
      [...steps.map(({ type }) => type), ...(volumes ? ['vmVolumes'] : [])].map((type) => `${type}:${name}`),
    );
  }
  if (command.type === 'vmClone')
    return [`to:${command.to}`, ...(command.snapshot ? [`snapshot:${command.snapshot}`] : [])];
  if (command.type === 'imageCreate' && command.request.source.type === 'vm')
    return [`from:${command.request.source.vm}`];
  if (command.type === 'vmRename') return [`to:${command.to}`, ...(command.force ? ['force'] : [])];
  if (command.type === 'clusterSet') return differingFields('settings', command.settings);
  const fields: string[] = [];
  for (const field in command)
    if (!IDENTIFYING_FIELDS.has(field) && Reflect.get(command, field) !== undefined) fields.push(field);
  return fields;
}

/** Returns the name, id or uid of the object that a command is about. */
function objectOf(command: Command): string | undefined {
  if ('name' in command) return command.name;
  if ('id' in command) return String(command.id);
  return 'uid' in command ? command.uid : undefined;
}

/** Returns the project that a command concerns, if any. */
function projectOfCommand(state: ClusterState, command: Command): string | undefined {
  if ('grant' in command) return command.grant?.project;
  const name = objectOf(command);
  if (name !== undefined && /^(vm|image|volumeCreateDetached)/.test(command.type)) return projectOf(name);
  const vm = command.type === 'snapshotDelete' ? state.table('snapshot').get(command.id)?.vm : undefined;
  if (vm !== undefined) return projectOf(vm);
  return command.type.startsWith('project') ? name : volumeProjects(state, command)[0] || undefined;
}

/** The operation of a command whose type does not tell it. `model/user/audit-operations.ts` lists all. */
function operationOfValues(command: Command): string | undefined {
  if (command.type === 'rolloutSet') return `rollout.${command.action}`;
  if (command.type === 'hostPowerMethod') return `host.${command.method === null ? 'delete' : 'set'}-power-method`;
  if (command.type !== 'hostSet' || command.cordoned === undefined) return undefined;
  return command.cordoned ? 'host.cordon' : 'host.uncordon';
}

/** Names the object that a command gives by its id. After a deletion, nothing else could tell what it was. */
function aboutOf(state: ClusterState, command: Command): AuditedChange['about'] {
  if (command.type === 'keyRevoke') {
    const key = state.table('key').get(command.id);
    return key && { kind: key.type === 'machine' ? 'key' : key.type, name: key.name ?? key.id, of: key.user };
  }
  if (command.type === 'snapshotDelete' || command.type === 'vmRestore') {
    const snapshot = state.table('snapshot').get('id' in command ? command.id : command.snapshot);
    return snapshot && { kind: 'snapshot', name: snapshot.name, of: snapshot.vm };
  }
  if (command.type.startsWith('backup') && 'of' in command && command.of !== undefined)
    return { kind: 'backup', name: command.of.backup.slice(0, 8), of: command.of.vm };
  const owned = command.type.startsWith('volume') && 'uid' in command ? volumeOf(state, command.uid) : undefined;
  return owned && { kind: 'volume', name: owned.volume.name, of: ownerOf(owned) };
}

/**
 * Call this before a proposal is applied, and call the result with the outcome. Either step returns undefined if the
 * entry has no line: hosts' own commands, repeated requests, outdated permits (the API must check the request again),
 * renewed locks, and joins without effect.
 */
export function auditLineFor(
  state: ClusterState,
  proposal: Proposal,
): ((outcome: ApplyOutcome & { type: 'applied' }) => AuditedChange | undefined) | undefined {
  const { by, command, requestId } = proposal;
  const principal = principalOf(proposal);
  if (principal === undefined || state.request(requestId) !== undefined) return undefined;
  const isJoin = command.type === 'hostJoin' || command.type === 'hostMerge';
  const fields = isJoin ? [] : fieldsOf(state, command);
  if (fields.length > 1) fields.sort();
  const project = by?.project ?? projectOfCommand(state, command);
  const grant = 'grant' in command ? command.grant : undefined;
  const isDetailed = inForce(state, 9);
  const about = isDetailed ? aboutOf(state, command) : undefined;
  return ({ result, objectChanges }) => {
    // Renewed locks and outdated permits get no line.
    if (result.ok ? command.type === 'lockRenew' : isOutdated(result.error)) return undefined;
    // Non-members can try to join, and must not be able to fill the log of changes.
    if (isJoin && !(result.ok && result.changed)) return undefined;
    const { index } = result;
    return {
      index,
      host: by?.host,
      principal,
      user: by?.user,
      key: by?.key,
      via: by?.via,
      ip: by?.ip,
      action: isJoin ? 'host.join' : by?.action,
      operation: isDetailed ? operationOfValues(command) : undefined,
      object: (objectOf(command) ?? by?.object)?.slice(0, 128),
      project,
      policies: by?.policies,
      commit: by?.commit,
      command: command.type,
      requestId,
      outcome: result.ok ? (result.changed ? 'changed' : 'unchanged') : 'refused',
      code: result.ok ? undefined : result.error.code,
      fields: fields.length === 0 ? undefined : fields,
      grant: grant === undefined ? undefined : { role: grant.role, project: grant.project },
      disabled: command.type === 'userSet' ? command.disabled : undefined,
      newKey: objectChanges.find(({ object }) => object?.kind === 'key' && object.createdIndex === index)?.name,
      about,
    };
  };
}
