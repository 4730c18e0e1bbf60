/**
 * Finds and hashes the objects that files can declare. The state machine's `apply` computes these hashes, so they are
 * part of the command format.
 */

import { assert } from '../../base/assert.ts';
import { DECLARED_KINDS, type DeclaredKind } from '../../model/collection/collection.ts';
import { hostCollection } from '../../model/deploy/deploy.ts';
import type { Host } from '../../model/host/host.ts';
import { shownSource } from '../../model/image/image.ts';
import type { Subjects } from '../../model/object-kinds.ts';
import { wantedSpec } from '../../model/pending/pending.ts';
import { templateRevision } from '../../model/set/vm-set.ts';
import { findProject } from '../project/find.ts';
import { recordHash } from '../state/record-hash.ts';
import type { ClusterState } from '../state/state.ts';

/** An object that files can declare. */
export type Declarable = Subjects[DeclaredKind];
/** The kind and name of a declarable object. */
export type Reference = Pick<Declarable, 'kind' | 'name'>;

/** Returns a unique label for an object, for example `vm web`. */
export function referenceText({ kind, name }: Reference): string {
  return `${kind} ${name}`;
}

/** The object with this kind and name. */
export function findDeclarable(state: ClusterState, { kind, name }: Reference): Declarable | undefined {
  return kind === 'project' ? findProject(state, name) : state.table(kind).get(name);
}

/** Whether the object is marked as deleted, and its hosts are still removing it. */
export function isDeleting(object: Declarable): boolean {
  return 'deleting' in object && object.deleting;
}

/** All objects that files can declare, by kind and name. That excludes the VMs of sets, and deleted objects. */
export function declarables(state: ClusterState): Declarable[] {
  return DECLARED_KINDS.flatMap((kind): Declarable[] => [...state.table(kind).all()]).filter(
    (object) => !isDeleting(object) && !('memberOf' in object),
  );
}

/** The host whose deploys apply this collection, if any. */
export function hostOfCollection(state: ClusterState, collection: string | undefined): Host | undefined {
  if (collection?.startsWith('host-') !== true) return undefined;
  return [...state.hosts()].find(({ name, deploy }) => deploy !== undefined && hostCollection(name) === collection);
}

/** The objects of a collection. */
export function membersOf(state: ClusterState, collection: string): Declarable[] {
  return declarables(state).filter((object) => object.collection?.name === collection);
}

/** The object as a file declares it: its settings without any status. */
export function declarationOf(object: Declarable) {
  const { name } = object;
  switch (object.kind) {
    case 'network':
      return { kind: object.kind, name, spec: object.spec };
    case 'project':
      return { kind: object.kind, name, quotas: object.quotas, strategy: object.strategy, approved: object.approved };
    case 'device':
      return { kind: object.kind, name, mappings: object.mappings, projects: object.projects };
    case 'backuptarget':
      return { kind: object.kind, name, ...object.settings };
    case 'backupschedule':
      return { kind: object.kind, name, ...object.settings };
    case 'image': {
      const { kind, source, format, system, spares } = object;
      return { kind, name, source: shownSource(source), format, system, spares };
    }
    case 'vm':
      return { kind: object.kind, name, power: object.power, spec: wantedSpec(object) };
    case 'vmset': {
      const { kind, replicas, maxUnavailable, onFailure } = object;
      const template = templateRevision(object, object.current)?.template;
      assert(template !== undefined, 'a set has its current revision');
      return { kind, name, power: object.power ?? ('running' as const), replicas, maxUnavailable, onFailure, template };
    }
  }
}

/** Hash of the settings of an object. */
export function settingsDigest(object: Declarable): number {
  return recordHash('', declarationOf(object));
}

/**
 * Hash of everything that a plan relies on: the identity, settings and owner of the named objects and of the
 * collection's members. Reports of hosts do not change it.
 */
export function baseOf(state: ClusterState, collection: string, named: readonly Reference[]): number {
  const objects = [...named.flatMap((one) => findDeclarable(state, one) ?? []), ...membersOf(state, collection)];
  const versions = [...new Set(objects)].map((object) => [
    referenceText(object),
    [
      'uid' in object ? object.uid : object.createdAtMs,
      settingsDigest(object),
      object.collection?.name ?? '',
      isDeleting(object),
    ],
  ]);
  // So a late request of one deploy cannot take effect in the next.
  const deploy = hostOfCollection(state, collection)?.deploy?.id;
  return recordHash(collection, { ...Object.fromEntries(versions), ...(deploy && { deploy }) });
}
