/** Formats the plan of `n3xctl apply`: what would happen, or has happened, to each object. */
import type { Planned, PlanView } from '@n3x/core/api/collection-routes';
import { firstFew } from '@n3x/core/base/first-few';
import { messagesOf } from '@n3x/core/model/note';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint, Tone } from '../terminal/terminal.ts';

/** For each action: its sign, its colour, and its words before and after the apply. */
const ACTIONS: Readonly<Record<Planned['action'], readonly [sign: string, tone: Tone, ahead: string, done: string]>> = {
  create: ['+', 'good', 'to create', 'created'],
  change: ['~', 'busy', 'to change', 'changed'],
  take: ['>', 'busy', 'to take over', 'taken over'],
  delete: ['-', 'bad', 'to delete', 'deleted'],
  keep: ['?', 'faint', 'in no file', 'in no file'],
  refuse: ['!', 'bad', 'refused', 'refused'],
  none: [' ', 'faint', 'unchanged', 'unchanged'],
};

/** The maximum number of other objects that a shared hint names. */
const NAMED_MAX = 5;

function valueText(value: unknown): string {
  return value === null || value === undefined ? '(none)' : JSON.stringify(value);
}

/** The lines between the common beginning and the common end of two texts. */
function changedLines(old: string, next: string): string[] {
  const before = old.split('\n');
  const after = next.split('\n');
  while (before.length > 0 && before.at(-1) === after.at(-1)) {
    before.pop();
    after.pop();
  }
  let first = 0;
  while (first < before.length && before[first] === after[first]) first += 1;
  return [...before.slice(first).map((line) => `  - ${line}`), ...after.slice(first).map((line) => `  + ${line}`)];
}

/** The old and the new value of a field. */
export function fieldLines({ path, old, new: next }: Planned['fields'][number]): string[] {
  if (typeof old === 'string' && typeof next === 'string' && `${old}${next}`.includes('\n')) {
    return [`${path}:`, ...changedLines(old, next)];
  }
  return [`${path}: ${valueText(old)} -> ${valueText(next)}`];
}

function objectText({ kind, name, action, drift, fields, notes, placements }: Planned, paint: Paint): string {
  const [sign, tone] = ACTIONS[action];
  const places = placements.map(
    (one) => `${kind === 'vm' ? '' : `${one.name} `}${one.host === null ? 'will be pending: ' : ''}${one.summary}`,
  );
  const lines = [...fields.flatMap(fieldLines), ...notes, ...places].map((line) => `    ${printable(line)}\n`);
  const head = paint(tone, `${sign} ${kind} ${printable(name)}`);
  return `${head}${drift ? ' (drift: it was changed since the last apply)' : ''}\n${lines.join('')}`;
}

/** Shows a hint that several objects share only once, at the first object, and appends the names of the others. */
function withHintsOnce(objects: readonly Planned[]): Planned[] {
  const hints = objects.flatMap((one) => messagesOf(one, 'hint').map((message) => ({ message, one })));
  const hintsByMessage = Map.groupBy(hints, ({ message }) => message);
  return objects.map((one) => {
    const notes = one.notes.flatMap((message) => {
      const all = (hintsByMessage.get(message) ?? []).map((hint) => hint.one);
      if (all.length < 2) return [message];
      if (all[0] !== one) return [];
      const others = all.slice(1).map(({ name }) => name);
      return [`${message} (also for ${firstFew(others, NAMED_MAX)})`];
    });
    return { ...one, notes };
  });
}

/** Describes every object that differs from the files or has pending changes. Empty if there is none. */
export function planText({ objects }: Pick<PlanView, 'objects'>, paint: Paint): string {
  const shown = withHintsOnce(
    objects.filter(({ action, noteCodes }) => action !== 'none' || noteCodes?.includes('ChangesPending')),
  );
  const text = shown.map((one) => objectText(one, paint)).join('');
  return text === '' ? '' : `${text}\n`;
}

/** For example `collection shop: 2 to create, 5 unchanged`. */
export function planSummary({ collection, objects }: PlanView, isDone: boolean): string {
  const counts = Object.entries(ACTIONS).flatMap(([action, [, , ahead, done]]) => {
    const count = objects.filter((one) => one.action === action).length;
    return count === 0 ? [] : `${count} ${isDone ? done : ahead}`;
  });
  return `collection ${collection}: ${counts.join(', ') || 'no objects'}`;
}
