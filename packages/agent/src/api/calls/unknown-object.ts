/** Errors about unknown names, with the nearest existing one as a suggestion. */
import { N3xError } from '@n3x/core/base/errors';
import { nearest } from '@n3x/core/base/near-miss';
import { findProject } from '@n3x/core/machine/project/find';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { NamedKind } from '@n3x/core/machine/state/tables';
import { nounOf, unknownText } from '@n3x/core/machine/unknown-text';
import type { Host } from '@n3x/core/model/host/host';
import { nameOf } from '@n3x/core/model/object';
import { SUBJECT_KINDS, type SubjectKind, type Subjects } from '@n3x/core/model/object-kinds';
import type { Project } from '@n3x/core/model/project/project';
import type { Vm } from '@n3x/core/model/vm/vm';
import { DEFAULT_PROJECT } from '@n3x/core/model/vm/vm-name';
import type { AccessHost } from '../../access/access-host.ts';
import type { Caller } from '../../access/caller.ts';

/**
 * Maximum number of names to compare. Comparing all names of a large cluster would cost more than the hint is worth.
 */
const NAMES_MAX = 1000;

function* namesOf(state: ClusterState, kind: SubjectKind): Generator<string> {
  if (kind === 'cluster') return;
  if (kind === 'project') yield DEFAULT_PROJECT;
  let left = NAMES_MAX;
  for (const object of kind === 'host' ? state.hosts() : state.table(kind).all()) {
    if (left-- === 0) return;
    yield nameOf(object.kind, object);
  }
}

/** `N3X_NOT_FOUND` for an object of this kind, with the nearest existing name that `caller` sees. */
export function unknownObject(state: ClusterState, kind: SubjectKind, name: string, caller?: Caller): N3xError {
  if (kind === 'host' && state.table('install').get(name) !== undefined && caller?.sees('install', name) !== false) {
    const message = `host ${name} has not joined yet: see \`n3xctl host list --discovered\``;
    return new N3xError('N3X_NOT_FOUND', message, { details: { kind, name } });
  }
  const seen = [...namesOf(state, kind)].filter((one) => caller?.sees(kind, one) !== false);
  // All names in a project share its prefix, so the prefix does not count towards the allowed number of typos.
  const suggestion = nearest(name, seen, name.length - name.indexOf('.') - 1);
  const { message, details } = unknownText(kind, name, suggestion && `did you mean ${suggestion}?`);
  return new N3xError('N3X_NOT_FOUND', message, { details: { ...details, ...(suggestion && { suggestion }) } });
}

/** Returns `error`. If it says that an object does not exist, adds the nearest existing name. */
export function withSuggestion(state: ClusterState | null, error: unknown): unknown {
  if (!(error instanceof N3xError) || error.code !== 'N3X_NOT_FOUND' || state === null) return error;
  const { kind: kindWord, name, suggestion: known } = error.details ?? {};
  const kind = SUBJECT_KINDS.find((one) => nounOf(one).toLowerCase() === kindWord);
  if (typeof name !== 'string' || known !== undefined || kind === undefined) return error;
  // For hosts and networks, the error already says what they were needed for, so it is kept and only extended.
  if (kind !== 'host' && kind !== 'network') return unknownObject(state, kind, name);
  const suggestion = nearest(name, namesOf(state, kind));
  if (suggestion === undefined) return error;
  const details = { ...error.details, suggestion };
  return new N3xError(error.code, `${error.message}; did you mean ${suggestion}?`, { details, cause: error.cause });
}

/** Returns `error` without the names that the caller does not see. Every error passes here on its way out. */
export function errorFor(caller: Caller | undefined, host: Pick<AccessHost, 'state'>, error: unknown): unknown {
  if (caller === undefined || caller.isSocket || !(error instanceof N3xError)) return error;
  const state = host.state();
  if (state === null || error.code === 'N3X_INTERNAL') return error;
  const { kind: kindWord, name, suggestion } = error.details ?? {};
  const kind = SUBJECT_KINDS.find((one) => nounOf(one).toLowerCase() === kindWord);
  // The suggested name may be one that the caller does not see, so look for a suggestion again.
  if (suggestion !== undefined && kind !== undefined) return unknownObject(state, kind, String(name), caller);
  const details = error.details === undefined ? {} : { details: Object(caller.shown(error.details)) };
  return new N3xError(error.code, String(caller.shown(error.message)), details);
}

function foundOrThrow<T>(found: T | undefined, state: ClusterState, kind: SubjectKind, name: string): T {
  if (found === undefined) throw unknownObject(state, kind, name);
  return found;
}

/** The object of this kind and name. Throws `N3X_NOT_FOUND`. */
export function knownObject<K extends NamedKind>(state: ClusterState, kind: K, name: string): Subjects[K] {
  return foundOrThrow(state.table(kind).get(name), state, kind, name);
}

/** The VM of this name. Throws `N3X_NOT_FOUND`. */
export function knownVm(state: ClusterState, name: string): Vm {
  return foundOrThrow(state.vm(name), state, 'vm', name);
}

/** The host of this name. Throws `N3X_NOT_FOUND`. */
export function knownHost(state: ClusterState, name: string): Host {
  return foundOrThrow(state.hostByName(name), state, 'host', name);
}

/** The project of this name. Throws `N3X_NOT_FOUND`. */
export function knownProject(state: ClusterState, name: string): Project {
  return foundOrThrow(findProject(state, name), state, 'project', name);
}
