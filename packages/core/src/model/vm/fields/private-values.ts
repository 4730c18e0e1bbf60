/**
 * Finds the private values in any JSON value: the fields that the table marks, and the logins in URLs. It goes by the
 * names of fields and not by routes, so it also finds them in an answer that is added later.
 */
import { HIDDEN, hasHiddenLogin, hideLogins } from '../../../base/hidden.ts';
import { VM_FIELDS } from './table.ts';

/** The object that a value belongs to. */
export interface Owner {
  readonly kind: string;
  readonly name: string;
}

/** Where a string is. `path` has the names of the fields that lead to it, without the positions in lists. */
interface Place {
  readonly path: readonly string[];
  readonly owner: Owner | undefined;
}

type Change = (text: string, place: Place) => string;

/** The private fields, each with the field above it, such as `boot.userData`. */
const PRIVATE: ReadonlySet<string> = new Set(
  VM_FIELDS.flatMap(({ privatePath }) => privatePath?.slice(-2).join('.') ?? []),
);
/** Fields that their readers get as they were written. `value` is a secret that the caller may reveal. */
const VERBATIM: ReadonlySet<string> = new Set(['annotations', 'labels', 'value']);
/** The fields that hold what the users of an object have written, and must read back to change it. */
const WRITTEN: ReadonlySet<string> = new Set(['spec', 'template', 'source', 'approved']);

function isPrivate({ path }: Place): boolean {
  return PRIVATE.has(`${path.at(-2)}.${path.at(-1)}`);
}

/** The object that this part of an answer describes, if it names one. */
function ownerIn(part: object): Owner | undefined {
  const { kind, name, spec }: { kind?: unknown; name?: unknown; spec?: unknown } = part;
  // A module has a kind and a name too.
  if (typeof name !== 'string' || kind === 'text') return undefined;
  if (typeof kind === 'string') return { kind, name };
  return typeof spec === 'object' && spec !== null && 'source' in spec ? { kind: 'vm', name } : undefined;
}

/** Returns the value with `change` applied to each string. Parts without a change are not copied. */
function mapTexts(value: unknown, change: Change, place: Place): unknown {
  if (typeof value === 'string') return change(value, place);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    const items = value.map((item) => mapTexts(item, change, place));
    return items.some((item, at) => item !== value[at]) ? items : value;
  }
  const owner = ownerIn(value) ?? place.owner;
  // In a difference, `path` says which field the values `old` and `new` are of.
  const differing =
    'path' in value && typeof value.path === 'string' && ('old' in value || 'new' in value)
      ? value.path.split('.').filter((step) => !/^\d+$/.test(step))
      : undefined;
  let result = value;
  for (const [key, part] of Object.entries(value)) {
    if (VERBATIM.has(key) || (typeof part !== 'object' && typeof part !== 'string')) continue;
    const path = differing !== undefined && (key === 'old' || key === 'new') ? differing : [...place.path, key];
    const changed = mapTexts(part, change, { path, owner });
    if (changed !== part) result = { ...result, [key]: changed };
  }
  return result;
}

/**
 * Returns a value without the private values that the reader may not see. `maySee` is asked only about objects that
 * have some, and about undefined for the cluster itself. `owner` is the object of the parts that name none.
 */
export function hidePrivateValues(
  value: unknown,
  maySee: (owner: Owner | undefined) => boolean = () => false,
  owner?: Owner,
): unknown {
  const hide: Change = (text, place) => {
    const hidden = isPrivate(place) ? HIDDEN : hideLogins(text);
    if (hidden === text) return text;
    // Elsewhere, as in pins and messages, a login may be that of the cluster's own sources.
    return maySee(place.path.some((step) => WRITTEN.has(step)) ? place.owner : undefined) ? text : hidden;
  };
  return mapTexts(value, hide, { path: [], owner });
}

/** The path of a value that {@link hidePrivateValues} has replaced. Undefined if there is none. */
export function findHidden(value: unknown): string | undefined {
  let found: string | undefined;
  const look: Change = (text, place) => {
    // A text with spaces is no URL, and a module may well contain such characters.
    if (isPrivate(place) ? text === HIDDEN : hasHiddenLogin(text) && !/\s/.test(text)) found ??= place.path.join('.');
    return text;
  };
  mapTexts(value, look, { path: [], owner: undefined });
  return found;
}
