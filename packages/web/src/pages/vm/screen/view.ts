/** The VNC console of a VM. This module imports noVNC, so load it on demand. */
import type { VmView } from '@n3x/core/api/schemas';
import { h } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { session } from '../../../api/session.ts';
import { useCell } from '../../../live/cell.ts';
import { watchGeneration } from '../../../live/connection.ts';
import { announce } from '../../../parts/dialog.ts';
import { badge, box, button, dim, type Tone, type View } from '../../../parts/elements.ts';
import { type LinkState, linkScreen, type ScreenLink } from './screen-link.ts';
import { Typist } from './typist.ts';

/** The keysym of the Enter key. */
const ENTER_KEYSYM = 0xff0d;

/**
 * Returns the badge's tone, the badge's label and a hint for the state of the connection. `input` says whether the
 * console takes input, and `others` names its other users.
 */
function describe({ phase, input, others, error }: LinkState, vm: VmView): [Tone, string, string] {
  if (phase === 'waiting') return ['quiet', phase, `The VNC console opens when ${vm.name} starts.`];
  if (phase === 'connecting') return ['busy', phase, error?.message ?? ''];
  if (phase === 'closed') return ['bad', phase, error?.message ?? 'The connection has ended.'];
  if (!input) return ['quiet', 'read-only', 'This VNC console takes no input.'];
  if (others) return ['busy', 'shared', `You share this VNC console with: ${others}. Ctrl-] leaves it.`];
  return ['good', phase, 'Ctrl-] leaves the VNC console.'];
}

async function toggleFullScreen(element: HTMLElement | null): Promise<void> {
  if (document.fullscreenElement !== null) return await document.exitFullscreen();
  await element?.requestFullscreen();
  // The keyboard lock may fail. The browser then merely keeps a few shortcuts for itself.
  await Promise.allSettled([navigator.keyboard?.lock()]);
}

/** The screen with its controls. `runs` tells whether the VM has a process. */
export function Screen({ vm, runs }: { vm: VmView; runs: boolean }): View {
  const container = useRef<HTMLDivElement>(null);
  const picture = useRef<HTMLDivElement>(null);
  const link = useRef<ScreenLink>(null);
  const [state, setState] = useState<LinkState>({ phase: 'connecting' });
  const { screen } = state;
  useEffect(() => {
    link.current = picture.current && linkScreen(picture.current, vm.name, setState);
    return link.current?.close;
  }, [vm.name]);
  const connect = () => link.current?.expect(runs);
  // Try again when the VM's process or host changes, and when this tab may have missed changes (`watchGeneration` then grows).
  useEffect(connect, [vm.name, runs, vm.hostName, vm.status.pid, useCell(watchGeneration)]);
  useLayoutEffect(() => {
    // Focus the console, unless the user is typing in a field or a dialog: those keys must not go to the guest.
    if (!document.activeElement?.closest('input, dialog')) screen?.focus({ preventScroll: true });
  }, [screen]);
  const [isZoomed, setIsZoomed] = useState(false);
  useEffect(() => {
    if (screen === undefined) return;
    screen.scaleViewport = !isZoomed;
    screen.clipViewport = isZoomed;
    screen.dragViewport = isZoomed;
  }, [screen, isZoomed]);
  // Ctrl-] moves the focus to the toolbar, because the guest gets Tab and Escape.
  const onKeyDownCapture = (event: KeyboardEvent) => {
    // Many layouts have ] only with AltGr, or not at all, so also accept the key at its US position.
    const isBracket = event.key === ']' || (event.code === 'BracketRight' && !event.shiftKey);
    if (!event.ctrlKey || event.altKey || !isBracket) return;
    event.preventDefault();
    event.stopPropagation();
    container.current?.querySelector<HTMLElement>('.toolbar > button:last-child')?.focus();
  };
  // noVNC releases held keys only when the window loses the focus. The guest would keep Ctrl pressed.
  const onBlurCapture = () => dispatchEvent(new Event('blur'));
  const focusScreen = () => screen?.focus();
  const sendCtrlAltDel = () => {
    screen?.sendCtrlAltDel();
    focusScreen();
  };
  const onFullScreenClick = () =>
    toggleFullScreen(container.current).then(focusScreen, (error) =>
      announce('bad', 'No full screen', [String(error)]),
    );
  const [tone, word, hint] = describe(state, vm);
  return h(
    'div',
    { class: 'display', ref: container },
    box(
      'toolbar',
      h('div', { class: 'actions', role: 'status' }, badge(tone, word), dim(hint)),
      state.phase === 'closed' && button('Connect again', connect),
      !session.readOnly && [
        h(Typist, { screen, picture: picture.current }),
        // A phone shows its keyboard only for the text field, which cannot hold the Enter key.
        h(
          'button',
          { type: 'button', disabled: screen === undefined, onClick: () => screen?.sendKey(ENTER_KEYSYM, 'Enter') },
          'Enter',
        ),
        h('button', { type: 'button', disabled: screen === undefined, onClick: sendCtrlAltDel }, 'Ctrl-Alt-Del'),
      ],
      button(isZoomed ? 'Fit' : 'Actual size', () => setIsZoomed(!isZoomed)),
      button('Full screen', onFullScreenClick),
    ),
    h('div', {
      class: 'picture',
      ref: picture,
      role: 'application',
      'aria-label': `VNC console of ${vm.name}`,
      tabIndex: state.input ? 0 : -1,
      onFocus: focusScreen,
      onBlurCapture,
      onKeyDownCapture,
    }),
  );
}
