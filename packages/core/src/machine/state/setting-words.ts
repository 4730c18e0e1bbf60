/** Describes differing settings for people, without the paths of their fields. */
import { firstFew } from '../../base/first-few.ts';
import { same, shown } from './difference.ts';
import { isObjectOrList } from './in-order.ts';

const NAMED_MAX = 6;

/** The words for fields whose own names do not explain them. */
const WORDS: ReadonlyMap<string, string> = new Map([
  ['at', 'times'],
  ['keep', 'retention'],
  ['select', 'labels'],
  ['copyTo', 'second target'],
  ['quiesce', 'freezing of file systems'],
  ['verifyDays', 'days between verifications'],
  ['testDays', 'days between tests'],
  ['recipient', 'key for secrets'],
  ['holdSeconds', 'hold in seconds'],
]);
/** Fields that only group others. */
const GROUPS = ['settings', 'spec', 'link'];

interface Setting {
  readonly name: string;
  readonly old: unknown;
  readonly next: unknown;
}

function wordsOf(field: string): string {
  return WORDS.get(field) ?? field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

function isGroup(value: unknown): value is Record<string, unknown> {
  return isObjectOrList(value) && !Array.isArray(value);
}

/** A list counts as one setting. */
function differingSettings(old: unknown, next: unknown, path: readonly string[] = []): Setting[] {
  if (same(old, next)) return [];
  if (!isGroup(old) || !isGroup(next)) return [{ name: path.join(' '), old, next }];
  const before = new Map(Object.entries(old));
  const after = new Map(Object.entries(next));
  return Object.keys({ ...old, ...next })
    .sort()
    .flatMap((field) => {
      // Users choose the keys of labels.
      const words = path.at(-1) === 'labels' ? [field] : GROUPS.includes(field) ? [] : [wordsOf(field)];
      return differingSettings(before.get(field), after.get(field), [...path, ...words]);
    });
}

function valueText(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  if (!isObjectOrList(value)) return String(value ?? 'not set');
  const parts = Object.entries(value).map(([field, part]) =>
    Array.isArray(value) ? valueText(part) : `${wordsOf(field)} ${valueText(part)}`,
  );
  return parts.join(', ') || 'none';
}

/** Names the settings that differ, without their values: `times, retention days`. */
export function settingNames(before: unknown, after: unknown): string {
  return firstFew(
    differingSettings(before, after).map(({ name }) => name || 'all'),
    NAMED_MAX,
  );
}

/** Describes a change: `times: 03:00 (was 02:30); retention days: 14 (was 7)`. */
export function changesText(before: unknown, after: unknown): string {
  const all = differingSettings(before, after);
  const texts = all
    .slice(0, NAMED_MAX)
    .map(({ name, old, next }) => `${name || 'settings'}: ${shown(valueText(next))} (was ${shown(valueText(old))})`);
  return [...texts, ...(all.length > NAMED_MAX ? [`and ${all.length - NAMED_MAX} more`] : [])].join('; ');
}
