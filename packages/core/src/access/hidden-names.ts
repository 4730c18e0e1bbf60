/**
 * Hides the VMs of other projects in answers. A VM meets them when it competes for room, a port or an address. The texts
 * about this are stored in the state, the same for all readers, so they are changed on the way out.
 */

/** Stands for the name. */
export const HIDDEN = '(hidden)';

const NAME = '[a-z][a-z0-9-]*(?:\\.[a-z][a-z0-9-]*)?';
const NAMES = `${NAME}(?:, ${NAME})*`;

/** Every place in a text where another project's VM can stand. If you write such a text, add it here. Old words stay: the state may have them. */
const PLACES = new RegExp(
  [
    `(?<=(?:preempted|ma(?:kes|de) room(?: on ${NAME})?) for )${NAME}`,
    `(?<=waits until |once )${NAMES}(?= (?:has |have )?made room)`,
    `(?<=after preempting )${NAMES}`,
    `(?<=in use by )${NAME}`,
    `(?<=VM )${NAME}(?= has it\\.| had it,)`,
  ].join('|'),
  'g',
);
const MAY_HAVE_PLACE = /preempt| room|in use by| ha[sd] it/;

/** Fields that hold names of VMs and nothing else. */
const NAME_FIELDS: ReadonlySet<string> = new Set(['for', 'displaces', 'usedBy']);
/** Fields that users or their guests wrote. They stay as they are. */
const OWN_FIELDS: ReadonlySet<string> = new Set([
  'spec',
  'template',
  'annotations',
  'labels',
  'value',
  'file',
  'files',
]);

/** A copy of a JSON value without the names of VMs that the reader does not see. */
export function hideNames(value: unknown, sees: (vm: string) => boolean, field = ''): unknown {
  if (typeof value === 'string') {
    const shown = (name: string): string => (sees(name) ? name : HIDDEN);
    if (NAME_FIELDS.has(field)) return shown(value);
    if (!MAY_HAVE_PLACE.test(value)) return value;
    return value.replace(PLACES, (names) => names.split(', ').map(shown).join(', '));
  }
  if (typeof value !== 'object' || value === null || OWN_FIELDS.has(field)) return value;
  if (Array.isArray(value)) return value.map((one) => hideNames(one, sees, field));
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, hideNames(one, sees, key)]));
}
