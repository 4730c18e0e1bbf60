/** Keeps the page connected to the VNC console of a VM, and reconnects after the VM restarts or migrates. */
import type { ErrorBody } from '@n3x/core/base/errors';
import RFB from '@novnc/novnc';
import { type ControlMessage, guestSocket } from '../../../api/guest-socket.ts';

/**
 * Pauses between connection attempts. The first are short, because installers wait only briefly for a key press. The
 * attempts are limited, because each is written to the audit log.
 */
const PAUSES_MS = [250, 250, 250, 250, 500, 500, 1000, 1000, 2000, 4000, 8000, 15_000, 30_000];
/** A connection that lasts this long resets the back-off. */
const STEADY_MS = 5000;
const FATAL_CODES: readonly ErrorBody['code'][] = ['N3X_FORBIDDEN', 'N3X_UNAUTHENTICATED', 'N3X_REFUSED'];

/**
 * The state of the connection, with the server's last status message (a `ControlMessage`). `waiting`: the VM has no process.
 * `closed`: no further attempt follows.
 */
export interface LinkState extends ControlMessage {
  readonly phase: 'waiting' | 'connecting' | 'connected' | 'closed';
  readonly screen?: RFB;
}

/** Manages the connections to one VNC console, one at a time. */
export interface ScreenLink {
  /**
   * Tells the link whether the VM has a process, and connects at once if it has. An open connection is kept, because it
   * is more recent evidence than `runs`.
   */
  expect(runs: boolean): void;
  close(): void;
}

/** Draws the VNC console of the VM `name` into `target`, and calls `show` on each change of state. */
export function linkScreen(target: HTMLElement, name: string, show: (state: LinkState) => void): ScreenLink {
  let socket: WebSocket | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let vmRuns = false;
  let failures = 0;
  const onClosed = ({ error }: ControlMessage) => {
    socket = undefined;
    if (!vmRuns) return show({ phase: 'waiting' });
    // No further attempt follows after a fatal error, or once all pauses are used up.
    const pauseMs = error && FATAL_CODES.includes(error.code) ? undefined : PAUSES_MS[failures++];
    if (pauseMs !== undefined) timer = setTimeout(connect, pauseMs);
    show({ phase: pauseMs === undefined ? 'closed' : 'connecting', ...(error && { error }) });
  };
  const connect = () => {
    let lastRemark: ControlMessage = {};
    let connectedAtMs = Number.POSITIVE_INFINITY;
    const thisSocket = guestSocket('openVmScreen', name, (remark) => {
      lastRemark = remark;
      if (remark.error !== undefined) return;
      const screen = new RFB(target, thisSocket);
      screen.background = 'none';
      screen.scaleViewport = true;
      screen.showDotCursor = true;
      screen.viewOnly = remark.input !== true;
      screen.addEventListener('connect', () => {
        connectedAtMs = performance.now();
        show({ ...remark, phase: 'connected', screen });
      });
    });
    thisSocket.addEventListener('close', () => {
      if (performance.now() - connectedAtMs > STEADY_MS) failures = 0;
      if (socket === thisSocket) onClosed(lastRemark);
    });
    socket = thisSocket;
  };
  return {
    expect: (runs) => {
      vmRuns = runs;
      failures = 0;
      clearTimeout(timer);
      if (socket !== undefined) return;
      show({ phase: runs ? 'connecting' : 'waiting' });
      if (runs) connect();
    },
    close: () => {
      clearTimeout(timer);
      socket?.close();
      socket = undefined;
    },
  };
}
