/**
 * Redacts the names of other projects' VMs in API responses. Such names appear when VMs compete for capacity, a port or
 * an address. The stored messages are the same for all readers, so they are redacted when a response is sent.
 */

import { HIDDEN } from '../base/hidden.ts';

const NAME = '[a-z][a-z0-9-]*(?:\\.[a-z][a-z0-9-]*)?';
const NAMES = `${NAME}(?:, ${NAME})*`;

/**
 * Matches every position in a message where the name of another project's VM can appear. Add a pattern here for each
 * new message of that kind. Keep the patterns of old wordings, because the state may still contain them.
 */
const NAMES_IN_MESSAGES = new RegExp(
  [
    `(?<=(?:preempted|ma(?:kes|de) room(?: on ${NAME})?) for )${NAME}`,
    `(?<=waits until |once )${NAMES}(?= (?:has |have )?made room)`,
    `(?<=after preempting )${NAMES}`,
    `(?<=in use by )${NAME}`,
    `(?<=VM )${NAME}(?= has it\\.| had it,)`,
  ].join('|'),
  'g',
);
/** A cheap test that skips the full pattern for most strings. */
const MAY_NAME_A_VM = /preempt| room|in use by| ha[sd] it/;

/** Fields that hold names of VMs and nothing else. */
const NAME_FIELDS: ReadonlySet<string> = new Set(['for', 'displaces', 'usedBy']);
/** Fields that users or their guests wrote. They are never redacted. */
const USER_FIELDS: ReadonlySet<string> = new Set([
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
    const redact = (name: string): string => (sees(name) ? name : HIDDEN);
    if (NAME_FIELDS.has(field)) return redact(value);
    if (!MAY_NAME_A_VM.test(value)) return value;
    return value.replace(NAMES_IN_MESSAGES, (names) => names.split(', ').map(redact).join(', '));
  }
  if (typeof value !== 'object' || value === null || USER_FIELDS.has(field)) return value;
  if (Array.isArray(value)) return value.map((one) => hideNames(one, sees, field));
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, hideNames(one, sees, key)]));
}
