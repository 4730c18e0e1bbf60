/** Command formats that a build can read. */

/** A range of command formats: the lowest and the highest. */
export type FormatRange = readonly [lowest: number, highest: number];

/** Whether `format` is in the range `formats`. */
export function supportsFormat(formats: FormatRange, format: number): boolean {
  return format >= formats[0] && format <= formats[1];
}

/** The oldest format in which a release has written an entry. Its entries do not name their user. */
export const FIRST_ENTRY_FORMAT = 2;

/**
 * Whether a build with the rules of `formats` reads an entry that was written in `format`. An entry may be older than
 * the format in force, because a proposal can be encoded before a raise and committed after it. The rules in force
 * apply to it, and today's schemas accept it.
 */
export function readsEntry([, highest]: FormatRange, format: number): boolean {
  return supportsFormat([FIRST_ENTRY_FORMAT, highest], format);
}
