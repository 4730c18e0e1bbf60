/** Keeps the page connected to a screen, through restarts and moves of its VM. */
import type { ErrorBody } from '@n3x/core/base/errors';
import RFB from '@novnc/novnc';
import { guestSocket, type Remark } from '../../../api/guest-socket.ts';

/** Pauses between attempts. They begin short, because installers want a key soon. They end, because each is audited. */
const PAUSES_MS = [250, 250, 250, 250, 500, 500, 1000, 1000, 2000, 4000, 8000, 15_000, 30_000];
/** A connection that lasts this long begins the pauses anew. */
const STEADY_MS = 5000;
const FINAL: readonly ErrorBody['code'][] = ['N3X_FORBIDDEN', 'N3X_UNAUTHENTICATED', 'N3X_REFUSED'];

/** `waiting`: the VM has no process. `closed`: no further attempt follows. */
export interface LinkState extends Remark {
  readonly phase: 'waiting' | 'connecting' | 'connected' | 'closed';
  readonly screen?: RFB;
}

/** The connections to one screen, one at a time. */
export interface ScreenLink {
  /** Tells whether the VM has a process, and tries at once. An open connection stays, because it is the newer fact. */
  expect(runs: boolean): void;
  close(): void;
}

/** Draws the screen of the VM `name` into `target`. */
export function linkScreen(target: HTMLElement, name: string, show: (state: LinkState) => void): ScreenLink {
  let socket: WebSocket | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let expected = false;
  let failures = 0;
  const ended = ({ error }: Remark) => {
    socket = undefined;
    if (!expected) return show({ phase: 'waiting' });
    const pauseMs = error && FINAL.includes(error.code) ? undefined : PAUSES_MS[failures++];
    if (pauseMs !== undefined) timer = setTimeout(connect, pauseMs);
    show({ phase: pauseMs === undefined ? 'closed' : 'connecting', ...(error && { error }) });
  };
  const connect = () => {
    let last: Remark = {};
    let connectedAtMs = Number.POSITIVE_INFINITY;
    const own = guestSocket('openVmScreen', name, (remark) => {
      last = remark;
      if (remark.error !== undefined) return;
      const screen = new RFB(target, own);
      screen.background = 'none';
      screen.scaleViewport = true;
      screen.showDotCursor = true;
      screen.viewOnly = remark.input !== true;
      screen.addEventListener('connect', () => {
        connectedAtMs = performance.now();
        show({ ...remark, phase: 'connected', screen });
      });
    });
    own.addEventListener('close', () => {
      if (performance.now() - connectedAtMs > STEADY_MS) failures = 0;
      if (socket === own) ended(last);
    });
    socket = own;
  };
  return {
    expect: (runs) => {
      expected = runs;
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
