/** The serial console of a VM. This module imports xterm.js, so load it on demand. */
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import { h } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { guestSocket } from '../../api/guest-socket.ts';
import { badge, box, button, code, dim, type Tone, type View } from '../../parts/elements.ts';

/** Maximum number of bytes in one frame. A paste may be longer. */
const FRAME_BYTES_MAX = 16_384;

// xterm.js creates style elements, and has no option for the nonce that the content security policy demands.
const nonce = document.querySelector<HTMLElement>('[nonce]')?.nonce ?? '';
document.createElement = new Proxy(document.createElement, {
  apply(create, self, parameters) {
    const element: unknown = Reflect.apply(create, self, parameters);
    if (element instanceof HTMLStyleElement) element.nonce = nonce;
    return element;
  },
});

/** The badge's tone, the badge's label and a hint. */
type State = readonly [Tone, string, string];

/** Connects `terminal` to the serial console of the VM `name`. Returns a function that disconnects it. */
function attach(terminal: Terminal, name: string, show: (state: State) => void): () => void {
  let closeReason = 'The connection has ended.';
  // The server says whether the console takes `input`, and which `others` use it.
  const socket = guestSocket('openVmConsole', name, ({ input, others, error }) => {
    terminal.options.disableStdin = input !== true;
    // Programs move the cursor down with a bare LF. A read-only console may come from the journal, whose lines lack the CR.
    terminal.options.convertEol = input !== true;
    if (error !== undefined) closeReason = error.message;
    else if (input && others) show(['busy', 'shared', `You share this console with: ${others}. Ctrl-] leaves it.`]);
    else if (input) show(['good', 'connected', 'Press Enter for a prompt. Ctrl-] leaves the console.']);
    else
      show([
        'quiet',
        'read-only',
        'This console takes no input. Log in with n3xctl vm ssh. Ctrl-] leaves the console.',
      ]);
  });
  socket.onclose = () => show(['bad', 'closed', closeReason]);
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => terminal.write(new Uint8Array(data));
  const inputListener = terminal.onData((text) => {
    if (socket.readyState !== WebSocket.OPEN) return;
    const typed = new TextEncoder().encode(text);
    for (let at = 0; at < typed.length; at += FRAME_BYTES_MAX) socket.send(typed.subarray(at, at + FRAME_BYTES_MAX));
  });
  return () => {
    inputListener.dispose();
    socket.onclose = null;
    socket.close();
  };
}

/** A terminal that is attached to the console. */
export function Console({ name }: { name: string }): View {
  const ref = useRef<HTMLDivElement>(null);
  const [[tone, word, hint], setState] = useState<State>(['busy', 'connecting', '']);
  const [attempt, setAttempt] = useState(0);
  const [size, setSize] = useState<string>();
  useEffect(() => {
    if (ref.current === null) return undefined;
    const terminal = new Terminal({
      fontFamily: getComputedStyle(ref.current).fontFamily,
      fontSize: 13,
      scrollback: 5000,
      screenReaderMode: true,
      theme: { background: '#101216', foreground: '#d9dde5' },
      // A guest's output must not become a link.
      linkHandler: { activate: () => undefined },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(ref.current);
    // Ctrl-] moves the focus to the tabs, because the guest gets Tab and Escape.
    terminal.attachCustomKeyEventHandler(({ ctrlKey, key }) => {
      const leaves = ctrlKey && key === ']';
      if (leaves) document.querySelector<HTMLElement>('.tabs [aria-current=page]')?.focus();
      return !leaves;
    });
    const resizeObserver = new ResizeObserver(() => {
      fit.fit();
      setSize(`rows ${terminal.rows} cols ${terminal.cols}`);
    });
    resizeObserver.observe(ref.current);
    terminal.focus();
    const detach = attach(terminal, name, setState);
    return () => {
      detach();
      resizeObserver.disconnect();
      terminal.dispose();
    };
  }, [name, attempt]);
  return [
    h(
      'div',
      { class: 'toolbar', role: 'status' },
      badge(tone, word),
      dim(hint),
      // A serial line carries no size, and the guest cannot ask for it.
      (word === 'connected' || word === 'shared') &&
        size &&
        dim('To fit the guest to this window, run ', code(`stty ${size}`)),
      tone === 'bad' && button('Connect again', () => setAttempt(attempt + 1)),
    ),
    box('screen console', h('div', { ref })),
  ];
}
