/** Annotations: key-value strings that users and programs attach to an object. n3x never interprets them. */

import { ERROR_CODES } from '../base/errors.ts';
import type { Host } from '../model/host/host.ts';
import { ANNOTATIONS_MAX, type AnnotationChanges, type Annotations } from '../model/names.ts';
import type { Project } from '../model/project/project.ts';
import type { Vm } from '../model/vm/vm.ts';
import type { ClusterCommand } from './cluster/commands.ts';
import { findProject } from './project/find.ts';
import { copyOf } from './state/in-order.ts';
import type { Transaction } from './state/transaction.ts';
import { done, no, notFound, staleRequestRefusal, unchanged, type Verdict } from './verdict.ts';

/** Maximum length of all keys and values of one object together, in UTF-16 units. */
export const ANNOTATIONS_TOTAL_MAX = 65_536;

/** Applies the changes to `before`, where null removes a key. Returns undefined when nothing changes. */
function merged(before: Annotations, set: AnnotationChanges): Annotations | undefined {
  let after: Annotations | undefined;
  for (const key in set) {
    const value = set[key] ?? undefined;
    if (value === (Object.hasOwn(before, key) ? before[key] : undefined)) continue;
    after ??= copyOf(before);
    if (value === undefined) delete after[key];
    else after[key] = value;
  }
  return after;
}

function sizeOf(annotations: Annotations): number {
  let size = 0;
  for (const key in annotations) size += key.length + (annotations[key]?.length ?? 0);
  return size;
}

function findObject(tx: Transaction, kind: 'vm' | 'host' | 'project', name: string): Vm | Host | Project | undefined {
  switch (kind) {
    case 'vm':
      return tx.state.vm(name);
    case 'host':
      return tx.state.hostByName(name);
    case 'project':
      return findProject(tx.state, name);
  }
}

/** Applies the command `annotate`. The generation stays the same, because no host has to act on annotations. */
export function applyAnnotate(tx: Transaction, command: ClusterCommand<'annotate'>): Verdict {
  const { kind, name, set, ifModifiedIndex } = command;
  const what = kind === 'vm' ? 'VM' : kind;
  const object = findObject(tx, kind, name);
  if (object === undefined) return notFound(kind, name);
  const conflict = staleRequestRefusal(what, object, ifModifiedIndex);
  if (conflict !== undefined) return conflict;
  const annotations = merged(object.annotations ?? {}, set);
  if (annotations === undefined) return unchanged();
  const count = Object.keys(annotations).length;
  if (count > ANNOTATIONS_MAX || sizeOf(annotations) > ANNOTATIONS_TOTAL_MAX) {
    return no(
      ERROR_CODES.refused,
      `${what} ${name} would have ${count} annotations of ${sizeOf(annotations)} characters: at most ${ANNOTATIONS_MAX} of ${ANNOTATIONS_TOTAL_MAX} together. Remove some with KEY-`,
      { name, count },
    );
  }
  const next = copyOf(object);
  next.annotations = count === 0 ? undefined : annotations;
  tx.put(next);
  return done();
}
