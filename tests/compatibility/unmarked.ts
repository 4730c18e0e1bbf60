/** Finds where today's schema, with its markers, accepts other values in the released format than the release did. */
import { isDeepStrictEqual } from 'node:util';
import type { Marker } from '@n3x/core/model/since';
import type { Accepted, Outline, Place, StoredOutline } from './outline.ts';

const isWhole = ({ only }: Marker): boolean => only === undefined;
/** What a test covers is unknown here, so it excuses every widening at its place. */
const isTest = ({ only }: Marker): boolean => typeof only === 'function';

/** What `one` accepts and `other` does not. */
function beyond(one: Accepted, other: Accepted): string[] {
  const found = (one.values ?? [])
    .filter((value) => other.values?.includes(value) === false)
    .map((value) => `the value ${value}`);
  if (one.nullable && !other.nullable) found.push('null');
  if ((one.min ?? -Infinity) < (other.min ?? -Infinity)) found.push(`less than ${other.min}`);
  if ((one.max ?? Infinity) > (other.max ?? Infinity)) found.push(`more than ${other.max}`);
  return found;
}

/** `ofOwner` has the markers of the object that holds the place. Only a test there can see that a field is missing. */
function* ofOldPlace(
  then: Accepted,
  now: Accepted,
  later: readonly Marker[],
  ofOwner: readonly Marker[],
): Generator<string> {
  if (later.some(isWhole)) yield 'is older than its `since` says';
  if (!isDeepStrictEqual(then.default, now.default)) yield 'has another default';
  if (then.optional && !now.optional) yield 'is no longer optional';
  if (now.optional && !then.optional && !ofOwner.some(isTest)) yield 'has become optional';
  const listed = later.flatMap(({ only }) => (typeof only === 'object' ? only : []));
  const unmarked = { ...now, ...(now.values && { values: now.values.filter((value) => !listed.includes(value)) }) };
  if (then.type === now.type) yield* beyond(then, unmarked).map((what) => `no longer takes ${what}`);
  if (later.some(isTest)) return;
  if (then.type !== now.type || !isDeepStrictEqual(checksOf(then), checksOf(now)))
    yield 'has another type or pattern without `since`';
  yield* beyond(unmarked, then).map((what) => `takes ${what} without \`since\``);
}

/** zod checks IPv6 with the parser of URLs. Its pattern only describes that check, and changes between versions. */
function checksOf({ checks }: Accepted): string[] | undefined {
  return checks?.map((check) => check.replace(/(\bipv6 .*?)\/\^.*\$\//, '$1'));
}

function* ofNewPlace({ role, accepted }: Place, isMarked: boolean): Generator<string> {
  if (!isMarked) yield 'is new without `since`';
  if (role === 'field' && (!accepted.optional || 'default' in accepted))
    yield 'is new, so it must be optional and have no default';
}

/** Whether a command is still valid without the value at this place. */
function canBeOmitted(outline: Outline, place: Place | undefined): boolean {
  if (place?.role === 'member') return canBeOmitted(outline, outline.get(place.parent ?? ''));
  return place?.role === 'item' || place?.accepted.optional === true;
}

/** One line for each difference from `released`, the outline of the last release, that no marker explains. */
export function unmarkedChanges(released: StoredOutline, today: Outline): string[] {
  const markersAt = (path: string) => today.get(path)?.markers ?? [];
  const lines: string[] = [];
  for (const [path, place] of today) {
    const { parent = '', role, accepted } = place;
    if (released[parent] === undefined) continue;
    const then = released[path];
    const later = markersAt(path);
    const isMarked =
      later.some(isWhole) ||
      (role === 'member' && markersAt(parent).some(isTest)) ||
      accepted.values?.every((value) => later.some(({ only }) => typeof only === 'object' && only.includes(value))) ===
        true;
    const problems = [
      ...(then === undefined ? ofNewPlace(place, isMarked) : ofOldPlace(then, accepted, later, markersAt(parent))),
    ];
    if (later.some(({ before }) => before === 'omit') && !canBeOmitted(today, place))
      problems.push('cannot be omitted');
    lines.push(...problems.map((problem) => `${path} ${problem}`));
  }
  return [...lines, ...Object.keys(released).flatMap((path) => (today.has(path) ? [] : `${path} is gone`))];
}
