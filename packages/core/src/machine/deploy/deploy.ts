/** Records the deploys of hosts, and decides whether a configuration that a host has booted counts as one. */
import { ERROR_CODES } from '../../base/errors.ts';
import { DECLARED_MAX } from '../../model/collection/collection.ts';
import {
  type Activation,
  type Deploy,
  type DeployedObject,
  declaredIn,
  FORMER_DIGESTS_MAX,
} from '../../model/deploy/deploy.ts';
import type { Host } from '../../model/host/host.ts';
import { findDeclarable, referenceText } from '../collection/members.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notMember, unchanged, type Verdict } from '../verdict.ts';
import type { DeployCommand } from './commands.ts';
import { declaringHost, owningHost } from './owners.ts';

/** Whether somebody has asked for this configuration since the last deploy. */
function isAsked({ cause, digest, askedAtMs }: Activation, last: Deploy | undefined): boolean {
  if (cause === 'switch' || last === undefined) return true;
  if (askedAtMs !== undefined && last.askedAtMs !== undefined) return askedAtMs > last.askedAtMs;
  return digest !== last.digest && !last.formerDigests.includes(digest);
}

function isGuest({ kind }: DeployedObject): boolean {
  return kind === 'vm' || kind === 'vmset';
}

/** The work that a declared object needs apart from its apply. Unfinished work of the last deploy is kept. */
function changeOf(state: ClusterState, host: Host, object: DeployedObject): DeployedObject['change'] {
  if (!isGuest(object)) return undefined;
  const stored = findDeclarable(state, object);
  const owner = owningHost(state, stored);
  if (owner !== undefined && owner.id !== host.id) return 'moved';
  const before = declaredIn(host.deploy, object);
  if (before !== undefined && stored !== undefined) return before.change;
  // A VM that comes from elsewhere, such as an adoption, keeps its power and its host.
  return stored === undefined || owner !== undefined ? 'new' : undefined;
}

function objectsAfter(state: ClusterState, host: Host, declared: readonly DeployedObject[]): DeployedObject[] {
  const names = new Set(declared.map(referenceText));
  const removed = (host.deploy?.objects ?? []).filter(
    (one) =>
      isGuest(one) && !names.has(referenceText(one)) && owningHost(state, findDeclarable(state, one))?.id === host.id,
  );
  return [
    ...declared.map((one) => {
      const change = changeOf(state, host, one);
      return { ...one, ...(change && { change }) };
    }),
    ...removed.slice(0, DECLARED_MAX).map(({ kind, name }) => ({ kind, name, change: 'removed' as const })),
  ];
}

export function applyDeployBegin(tx: Transaction, command: DeployCommand<'deployBegin'>): Verdict {
  const { activation, after, objects } = command;
  const host = tx.state.host(command.hostId);
  if (host === undefined) return notMember(command.hostId);
  const last = host.deploy;
  if (last?.id === activation.id) return unchanged();
  if (last?.id !== after) return no(ERROR_CODES.conflict, `${host.name} has had another deploy since`);
  const { id, digest } = activation;
  const isNew = isAsked(activation, last);
  const about = { kind: 'host', name: host.name } as const;
  if (last !== undefined && !isNew && digest !== last.digest) {
    tx.put({ ...host, deploy: { ...last, id, state: 'done', isOutdated: true, changed: [] } });
    tx.event(about, 'OldGeneration', 'has booted an older configuration, and its guests stay as they are', 'warning');
    return done();
  }
  const askedAtMs = isNew ? activation.askedAtMs : last?.askedAtMs;
  const former = last === undefined ? [] : [...last.formerDigests, last.digest];
  const deploy: Deploy = {
    id,
    digest,
    ...(askedAtMs !== undefined && { askedAtMs }),
    index: tx.index,
    state: 'applying',
    ...(!isNew && { isRepeat: true }),
    objects: objectsAfter(tx.state, host, objects),
    problems: [],
    changed: [],
    formerDigests: [...new Set(former.filter((one) => one !== digest))].slice(-FORMER_DIGESTS_MAX),
  };
  tx.put({ ...host, deploy });
  if (digest !== last?.digest) tx.event(about, 'DeployBegun', 'hands over the objects of another configuration');
  return done();
}

export function applyDeployEnd(tx: Transaction, command: DeployCommand<'deployEnd'>): Verdict {
  const { id, index, problems, changed } = command;
  const host = tx.state.host(command.hostId);
  const deploy = host?.deploy;
  if (host === undefined || deploy?.id !== id || deploy.index !== index || deploy.state === 'done') return unchanged();
  const troubled = new Set(problems.map(referenceText));
  const objects = deploy.objects.flatMap((one) => {
    const { change, ...settled } = one;
    return troubled.has(referenceText(one)) ? one : change === 'removed' ? [] : settled;
  });
  tx.put({ ...host, deploy: { ...deploy, state: 'done', objects, problems, changed } });
  return done();
}

/** Whether a deploy has ended without a guest that its former host no longer declares. */
export function mayResume(state: ClusterState, { id, deploy }: Host): boolean {
  if (deploy?.state !== 'done' || deploy.isOutdated) return false;
  return deploy.problems.some((one) => one.awaitsHost && (declaringHost(state, one)?.id ?? id) === id);
}

export function applyDeployResume(tx: Transaction, { hostId, id }: DeployCommand<'deployResume'>): Verdict {
  const host = tx.state.host(hostId);
  if (host?.deploy?.id !== id || !mayResume(tx.state, host)) return unchanged();
  const objects = objectsAfter(
    tx.state,
    host,
    host.deploy.objects.flatMap(({ change, ...one }) => (change === 'removed' ? [] : one)),
  );
  tx.put({ ...host, deploy: { ...host.deploy, index: tx.index, state: 'applying', isRepeat: true, objects } });
  return done();
}

export function applyDeployForget(tx: Transaction, { hostId }: DeployCommand<'deployForget'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const { deploy, ...rest } = host;
  if (deploy === undefined) return unchanged();
  tx.put(rest);
  return done();
}
