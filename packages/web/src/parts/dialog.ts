/** Modal dialogs and toast messages, which are drawn on top of the page. */
import { h } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Cell, useCell } from '../live/cell.ts';
import { box, button, notice, type Tone, type View } from './elements.ts';

const TOAST_MS = 5000;
const TOASTS_MAX = 4;

interface Toast {
  readonly tone: Tone;
  readonly title: string;
  readonly lines: readonly string[];
}

const dialog = new Cell<{ readonly title: string; readonly body: View } | undefined>(undefined);
const toasts = new Cell<readonly Toast[]>([]);

/** Opens a modal dialog. Escape closes it. */
export const openDialog = (title: string, ...body: View[]): void => dialog.set({ title, body });
/** Closes the dialog, so that the focus returns to where it was. */
export function closeDialog(): void {
  document.querySelector('dialog')?.close();
  dialog.set(undefined);
}

const dismiss = (toast: Toast) => toasts.set(toasts.value.filter((other) => other !== toast));

/** Shows a message. Good news goes away after a while. A warning or a failure stays. */
export function announce(tone: Tone, title: string, lines: readonly string[] = []): void {
  const toast = { tone, title, lines };
  toasts.set([...toasts.value, toast].slice(-TOASTS_MAX));
  if (tone !== 'bad' && tone !== 'warn') setTimeout(() => dismiss(toast), TOAST_MS);
}

/** Keeps the CSS variable `--toasts` at the height of the toasts, so that the end of the page can scroll above them. */
function trackToastHeight(stack: HTMLElement | null): (() => void) | undefined {
  if (stack === null) return undefined;
  const { style } = document.documentElement;
  const observer = new ResizeObserver(() => style.setProperty('--toasts', `${stack.offsetHeight}px`));
  observer.observe(stack);
  return () => observer.disconnect();
}

/** Draws the dialog and the messages. */
export function Overlays(): View {
  const open = useCell(dialog);
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => ref.current?.showModal(), [open]);
  const stack = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => trackToastHeight(stack.current), []);
  // A click outside the dialog closes it, unless it has a form whose input would be lost.
  const onClick = ({ target }: Event) =>
    target === ref.current && !ref.current?.querySelector('.form') && closeDialog();
  return [
    open &&
      h(
        'dialog',
        { ref, 'aria-label': open.title, onCancel: closeDialog, onClick },
        box('stack', h('h2', null, open.title), open.body),
      ),
    h(
      'div',
      { ref: stack, class: 'toasts', role: 'status' },
      useCell(toasts).map((toast) =>
        h(
          'div',
          // Without a key, this toast would lose the focus when an earlier one disappears.
          { class: 'toast', key: toast },
          notice(toast.tone, toast.title, ...toast.lines),
          button('Close', () => dismiss(toast)),
        ),
      ),
    ),
  ];
}
