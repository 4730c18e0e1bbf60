/** Keyboard shortcuts, and their help dialog. */
import { h } from 'preact';
import { closeDialog, openDialog } from '../parts/dialog.ts';
import { box, button } from '../parts/elements.ts';
import { openFinder } from './finder.ts';

/** The localStorage key that turns single-key shortcuts off. Speech input can trigger them by accident. */
const KEYS_OFF_KEY = 'n3x-keys-off';

const HELP = [
  ['/', 'Filter the list on this page'],
  [':', 'Go to a page, a host or a VM. Ctrl-K does the same'],
  ['j', 'Next row'],
  ['k', 'Previous row'],
  ['Enter', 'Open the row'],
  ['x', 'Select the row'],
  ['Esc', 'Close a dialog, or leave a filter'],
  ['Ctrl-]', 'Leave the serial console or the VNC console'],
  ['?', 'Show this help'],
];

/** Lists the keys. */
export function openHelp(): void {
  const onChange = () => localStorage.setItem(KEYS_OFF_KEY, localStorage.getItem(KEYS_OFF_KEY) ? '' : 'yes');
  openDialog(
    'Keys',
    h(
      'dl',
      null,
      HELP.map(([key, text]) => [h('dt', null, h('kbd', null, key)), h('dd', null, text)]),
    ),
    box(
      'between',
      h(
        'label',
        null,
        h('input', { type: 'checkbox', defaultChecked: !localStorage.getItem(KEYS_OFF_KEY), onChange }),
        'Use single keys',
      ),
      h('a', { href: '/assets/licenses.txt', target: '_blank' }, 'Licenses'),
      button('Close', closeDialog),
    ),
  );
}

/**
 * Moves the focus by this many table rows. It also scrolls to the row, which makes a long table render its next rows.
 */
function moveRowFocus(by: number): void {
  const rows = [...document.querySelectorAll('main tbody tr:has(a)')];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  const row = rows[at < 0 ? 0 : at + by];
  row?.querySelector('a')?.focus({ preventScroll: true });
  row?.scrollIntoView({ block: 'nearest' });
}

const KEYS: Readonly<Record<string, () => void>> = {
  '/': () => {
    const field = document.querySelector<HTMLElement>('main [type=search]');
    if (field === null) openFinder();
    else field.focus();
  },
  ':': openFinder,
  '?': openHelp,
  j: () => moveRowFocus(1),
  k: () => moveRowFocus(-1),
  x: () => document.activeElement?.closest('tr')?.querySelector('input')?.click(),
};

/**
 * Returns the action for a key press, if any. Dialogs and consoles keep their keys. In a search field, Escape leaves
 * the field, and Enter or the down arrow goes to the first row.
 */
function commandFor({ key, target, ctrlKey, metaKey, altKey }: KeyboardEvent): (() => void) | undefined {
  if (!(target instanceof HTMLElement) || target.closest('dialog, .console, .display') || altKey) return undefined;
  if (ctrlKey || metaKey) return key === 'k' ? openFinder : undefined;
  if (!target.matches('[type=search]')) return localStorage.getItem(KEYS_OFF_KEY) ? undefined : KEYS[key];
  if (key === 'Escape') return () => target.blur();
  return key === 'Enter' || key === 'ArrowDown' ? KEYS['j'] : undefined;
}

/** Listens to the keyboard. Call it once. */
export function handleKeys(): void {
  addEventListener('keydown', (event) => {
    const run = commandFor(event);
    if (run === undefined) return;
    event.preventDefault();
    run();
  });
}
