/**
 * Applies the requests of users to set, delete and deliver secrets. A secret's `follow` field says whether its VMs
 * restart for a new version. `draft` is what the proposing host has prepared: the encrypted value, its data key
 * encrypted for each reader (`wraps`), and the secret's `changedIndex` as that host saw it (`baseIndex`).
 */
import { ERROR_CODES } from '../../base/errors.ts';
import { isDelivered, type Secret } from '../../model/secret/secret.ts';
import { PROJECT_SECRETS_MAX, SECRETS_MAX } from '../../model/secret/secret-limits.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { bmcSecretRefusal } from '../host/power-method.ts';
import { inForce } from '../in-force.ts';
import { findProject } from '../project/find.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { accessChanged } from '../user/grants.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { targetsUsing } from './cluster-uses.ts';
import type { SecretCommand } from './commands.ts';
import { isLocked, rewrapped } from './readers.ts';
import { secretsIn, secretsOfSet, secretUses } from './uses.ts';

function changedMeanwhile(name: string): Verdict {
  const message = `secret ${name} or its readers changed at the same time, and nothing was done: send a new request`;
  return no(ERROR_CODES.conflict, message, { name });
}

function creationRefusal(state: ClusterState, name: string): Verdict | undefined {
  const project = projectOf(name);
  if (findProject(state, project) === undefined) return notFound('project', project);
  if (state.table('secret').size >= SECRETS_MAX) return limitReached('the cluster', SECRETS_MAX, 'secrets', { name });
  const isFull = secretsIn(state, project).length >= PROJECT_SECRETS_MAX;
  return isFull ? limitReached(`project ${project}`, PROJECT_SECRETS_MAX, 'secrets', { name }) : undefined;
}

/**
 * Restarts the running VMs that use a secret: single VMs immediately, and the members of sets one after the other.
 * Returns the number of VMs.
 */
function restartVms(tx: Transaction, { name, version }: Secret, vms: readonly Vm[]): number {
  const running = vms.filter(
    ({ power, deleting, assignment }) => power === 'running' && !deleting && assignment !== null,
  );
  const message = `restarts for version ${version} of secret ${name}`;
  for (const vm of running) {
    const set = vm.memberOf === undefined ? undefined : tx.state.table('vmset').get(vm.memberOf.set);
    // A set is asked only once, although several of its members may use the secret.
    if (set === undefined) tx.put({ ...vm, restarts: vm.restarts + 1 });
    else if (set.modifiedIndex === tx.index) continue;
    else tx.put({ ...set, restarts: (set.restarts ?? 0) + 1, generation: set.generation + 1 });
    tx.event({ kind: (set ?? vm).kind, name: (set ?? vm).name }, 'RestartRequested', message);
  }
  return running.length;
}

/** Handles a `secretSet` with an unchanged value, which can only change `follow`. */
function keepValue(
  tx: Transaction,
  secret: Secret,
  { follow = secret.follow, rotate }: SecretCommand<'secretSet'>,
): Verdict {
  const { name, version } = secret;
  if (rotate) return no(ERROR_CODES.refused, `secret ${name} has this value already: give it a new one`, { name });
  if (follow === secret.follow) return unchanged({ version, restarts: 0 });
  tx.put({ ...secret, follow, changedIndex: tx.index });
  tx.event({ kind: 'secret', name }, 'Changed', `follow is now ${follow}`);
  return done({ version, restarts: 0 });
}

export function applySecretSet(tx: Transaction, command: SecretCommand<'secretSet'>): Verdict {
  const { state } = tx;
  const { name, draft } = command;
  const existing = state.table('secret').get(name);
  if (draft.baseIndex !== (existing?.changedIndex ?? 0)) return changedMeanwhile(name);
  if (draft.value === undefined)
    return existing === undefined ? notFound('secret', name) : keepValue(tx, existing, command);
  if (existing === undefined) {
    const refusal = command.rotate ? notFound('secret', name) : creationRefusal(state, name);
    if (refusal !== undefined) return refusal;
  }
  const version = (existing?.version ?? 0) + 1;
  const withoutWraps: Secret = {
    kind: 'secret',
    name,
    version,
    createdAtMs: existing?.createdAtMs ?? tx.atMs,
    setAtMs: tx.atMs,
    modifiedIndex: tx.index,
    changedIndex: tx.index,
    valueIndex: tx.index,
    sealed: draft.value.sealed,
    follow: command.follow ?? existing?.follow ?? 'restart',
    hosts: existing?.hosts ?? [],
    ...(existing?.droppedHosts && { droppedHosts: existing.droppedHosts }),
    ...(command.byMember && { byMember: true }),
    ...(existing?.keyOf !== undefined && targetsUsing(state, name).length > 0 && { keyOf: existing.keyOf }),
    wraps: [],
    toldHostIds: [],
    exposedBy: [],
  };
  const uses = secretUses(state);
  const secret = rewrapped(state, withoutWraps, draft.value.wraps, uses);
  // No server could open the new value, so the readers have changed since the draft.
  if (isLocked(state, secret)) return changedMeanwhile(name);
  tx.put(secret);
  tx.event({ kind: 'secret', name }, existing === undefined ? 'Created' : 'Rotated', `version ${version}`);
  return done({ version, restarts: secret.follow === 'restart' ? restartVms(tx, secret, uses.get(name) ?? []) : 0 });
}

export function applySecretDelete(tx: Transaction, { name, draft }: SecretCommand<'secretDelete'>): Verdict {
  const { state } = tx;
  const secret = state.table('secret').get(name);
  if (secret === undefined) return notFound('secret', name);
  if (draft.baseIndex !== secret.changedIndex) return changedMeanwhile(name);
  const set = [...state.table('vmset').all()].find((one) => secretsOfSet(one).includes(name));
  const user = (set ?? secretUses(state).get(name)?.[0])?.name;
  if (user !== undefined) {
    const message = `${set === undefined ? 'VM' : 'set'} ${user} uses secret ${name}: first delete it, or run \`n3xctl vm update ${user} --remove-secret ${name}\``;
    return no(ERROR_CODES.refused, message, { name });
  }
  const refusal = bmcSecretRefusal(state, name);
  if (refusal !== undefined) return refusal;
  tx.delete(secret);
  tx.event({ kind: 'secret', name }, 'Deleted', 'deleted');
  return done();
}

/** Applies `secretDeliver`, which chooses the hosts that get the secret as a file. */
export function applySecretDeliver(tx: Transaction, command: SecretCommand<'secretDeliver'>): Verdict {
  const { name } = command;
  const secret = tx.state.table('secret').get(name);
  if (secret === undefined) return notFound('secret', name);
  const hosts = command.hosts === 'all' ? 'all' : [...new Set(command.hosts)].sort();
  const unknownHost = hosts === 'all' ? undefined : hosts.find((host) => tx.state.hostByName(host) === undefined);
  if (unknownHost !== undefined) return notFound('host', unknownHost);
  const { droppedHosts = [], ...rest } = secret;
  // `droppedHosts` names hosts that had the secret and have left the cluster. Keep those that have not joined again,
  // because the user cannot name them in a new list.
  const namesHosts = hosts !== 'all' && hosts.length > 0;
  const stillDropped = namesHosts ? droppedHosts.filter((host) => tx.state.hostByName(host) === undefined) : [];
  if (same(hosts, secret.hosts) && same(stillDropped, droppedHosts)) return unchanged();
  tx.put<Secret>({
    ...rest,
    ...(stillDropped.length > 0 && { droppedHosts: stillDropped }),
    hosts,
    changedIndex: tx.index,
  });
  // From now on only admins give it to VMs, so requests that were allowed before must be checked again.
  if (inForce(tx.state, 9) && !isDelivered(secret)) accessChanged(tx);
  const where = hosts === 'all' ? 'all hosts' : hosts.join(', ') || 'no host';
  tx.event({ kind: 'secret', name }, 'Changed', `is a file on ${where}`);
  return done();
}
