/** The small building blocks of all pages. Preact writes every string as text, never as HTML. */
import { formatAge, formatTime } from '@n3x/cli/sdk/texts/age';
import { flagLabel } from '@n3x/cli/sdk/texts/flag-labels';
import { type ComponentChild, h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { useCell } from '../live/cell.ts';
import { clock } from '../live/connection.ts';

/** Anything that can be drawn. */
export type View = ComponentChild;
/** How good a state is. Each tone has its own colour and its own shape. */
export type Tone = 'good' | 'busy' | 'warn' | 'bad' | 'quiet';

/** A block with CSS classes. */
export const box = (classes: string, ...children: View[]): View => h('div', { class: classes }, ...children);
/** Text of lesser importance. */
export const dim = (...children: View[]): View => h('span', { class: 'dim' }, ...children);
/** Text for machines: paths, ids, addresses. */
export const code = (text: string | null | undefined): View => text && h('code', null, text);
/** A link within the page. */
export const link = (href: string, ...children: View[]): View => h('a', { href }, ...children);
/** A state in one word. */
export const badge = (tone: Tone, text: string): View => h('span', { class: `badge ${tone}` }, text);
export const button = (label: View, onClick: () => void, classes = ''): View =>
  h('button', { type: 'button', class: classes, onClick }, label);

/** A section with a heading, and with controls or a remark beside it. */
export function card(title: string, aside: View, ...children: View[]): View {
  return h('section', { class: 'card' }, h('header', null, h('h2', null, title), aside), ...children);
}

/** With a `caption`, the text is only its tooltip. */
export function CopyButton({ text, classes, caption }: { text: string; classes?: string; caption?: string }): View {
  const [label, setLabel] = useState(caption ?? 'Copy');
  useEffect(() => {
    const timer = setTimeout(() => setLabel(caption ?? 'Copy'), 2000);
    return () => clearTimeout(timer);
  }, [label]);
  const onClick = () =>
    navigator.clipboard.writeText(text).then(
      () => setLabel('Copied'),
      () => setLabel('Cannot copy'),
    );
  return h('button', { type: 'button', class: classes, title: caption && text, 'aria-live': 'polite', onClick }, label);
}

/** A command in backticks, one without them up to the end of its clause, or a flag with the word of a switch. */
const TERMINAL_WORDS =
  /(`(?:[^`']|'[^`']*')+`|\bn3xctl [a-z].*?(?=[.,;:]\s|[.,;]?$| or | and | with )|(?<![\w-])--failover (?:restart|off|stay)|(?<![\w-])--[a-z][a-z-]+)/;

/** Renders the strings in a view as messages of n3xd: commands as code, those with flags as buttons that copy them, and other flags by their labels. */
export function prose(view: View): View {
  if (Array.isArray(view)) return view.map(prose);
  if (typeof view !== 'string') return view;
  return view.split(TERMINAL_WORDS).map((part, at) => {
    if (at % 2 === 0) return part;
    const text = part.replaceAll('`', '');
    if (/^n3x(?:ctl|d) .* --/.test(text)) return h(CopyButton, { text, classes: 'inline', caption: 'this command' });
    const label = text.startsWith('--') ? flagLabel(text) : undefined;
    return label === undefined ? code(text) : `“${label}”`;
  });
}

/** A message that stands out. */
export function notice(tone: Tone, title: View, ...children: View[]): View {
  return box(
    `notice ${tone}`,
    h('strong', null, prose(title)),
    ...children.map((child) => child && box('', prose(child))),
  );
}

/** A list of labelled values. Entries without a value are left out. */
export function fields(values: Readonly<Record<string, View>>): View {
  const shown = Object.entries(values).filter(([, value]) => value || value === 0);
  return h(
    'dl',
    null,
    shown.map(([name, value]) => [h('dt', null, name), h('dd', null, value)]),
  );
}

/** Labels or annotations. */
export function tags(values: Readonly<Record<string, string>> = {}): View {
  const all = Object.entries(values).map(([key, value]) => h('code', { class: 'tag' }, `${key}=${value}`));
  return all.length > 0 && box('tags', all);
}

/** A bar, followed by "`used` of `total`". Without a `tone`, it takes the warning colour from 90%. */
export function meter(used: number, total: number, format: (amount: number) => string = String, tone?: Tone): View {
  const share = total > 0 ? Math.min(1, used / total) : 0;
  const fill = h('i', { class: tone ?? (share >= 0.9 ? 'warn' : 'busy'), style: { width: `${100 * share}%` } });
  return box('meter', box('track', fill), h('span', null, format(used), dim(` of ${format(total)}`)));
}

/** Buttons of which one is chosen. Each option is a value and its label. */
export function choice<T extends string>(
  label: string,
  options: readonly (readonly [T, View])[],
  chosen: string,
  choose: (value: T) => void,
): View {
  return h(
    'div',
    { class: 'choice', role: 'group', 'aria-label': label },
    options.map(([value, text]) =>
      h('button', { key: value, type: 'button', 'aria-pressed': value === chosen, onClick: () => choose(value) }, text),
    ),
  );
}

/** A search field. The key `/` focuses the first search field of a page. */
export function search(label: string, value: string, change: (value: string) => void): View {
  const onInput = ({ currentTarget }: { currentTarget: HTMLInputElement }) => change(currentTarget.value);
  return h('input', { type: 'search', 'aria-label': label, placeholder: label, spellcheck: false, value, onInput });
}

function Age({ atMs, suffix }: { atMs: number; suffix: string }): View {
  useCell(clock);
  return h('time', { title: formatTime(atMs), dateTime: formatTime(atMs) }, formatAge(atMs, Date.now()), suffix);
}

/** The time since a moment, such as `5m`. It keeps counting. */
export const age = (atMs: number, suffix = ''): View => h(Age, { atMs, suffix });
