/** The outcome of applying one command, and functions that build it. */
import { ERROR_CODES, type ErrorBody, type ErrorCode } from '../base/errors.ts';
import type { SubjectKind } from '../model/object-kinds.ts';
import { unknownText } from './unknown-text.ts';

/** The outcome of applying one command. */
export type Verdict =
  | { readonly ok: true; readonly changed: boolean; readonly values?: Readonly<Record<string, string | number>> }
  | { readonly ok: false; readonly error: ErrorBody };

/** The command took effect. */
export function done(values?: Readonly<Record<string, string | number>>): Verdict {
  return values === undefined ? { ok: true, changed: true } : { ok: true, changed: true, values };
}

/** The state was already as requested. */
export function unchanged(values?: Readonly<Record<string, string | number>>): Verdict {
  return values === undefined ? { ok: true, changed: false } : { ok: true, changed: false, values };
}

/** Returns a refusal: the command had no effect, for this reason. */
export function no(code: ErrorCode, message: string, details?: Readonly<Record<string, unknown>>): Verdict {
  return { ok: false, error: details === undefined ? { code, message } : { code, message, details } };
}

/**
 * The error when an object has changed since a conditional request was made; undefined when the request may proceed.
 */
export function staleRequestRefusal(
  what: 'VM' | 'host' | 'project',
  { name, modifiedIndex }: { readonly name: string; readonly modifiedIndex: number },
  expected: number | undefined,
): Verdict | undefined {
  if (expected === undefined || expected === modifiedIndex) return undefined;
  return no(
    ERROR_CODES.conflict,
    `${what} ${name} has changed: it is at index ${modifiedIndex}, the request was made for ${expected}. Read it again`,
    { name, modifiedIndex, ifModifiedIndex: expected },
  );
}

/** The named object does not exist. `hint` replaces the usual way out for its kind. */
export function notFound(kind: SubjectKind, name: string, hint?: string): Verdict {
  const { message, details } = unknownText(kind, name, hint);
  return no(ERROR_CODES.notFound, message, details);
}

/** A command names a host by an id that no member has. */
export function notMember(hostId: number | undefined): Verdict {
  return notFound('host', String(hostId), 'it is no member');
}

/** `owner`, such as `the cluster`, may have no more of these things. */
export function limitReached(owner: string, maximum: number, things: string, details?: { name: string }): Verdict {
  return no(ERROR_CODES.refused, `${owner} has ${maximum} ${things}, which is its limit: delete one first`, details);
}
