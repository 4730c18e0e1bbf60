/** Says on a terminal what a call waits for, once that takes a while: it may wait long for a leader with a quorum. */
import { ERROR_CODES, type ErrorCode } from '@n3x/core/base/errors';
import type { CallObserver } from '../sdk/client/api-client.ts';
import type { Progress } from './progress.ts';
import type { OutputStream } from './terminal.ts';

/** How long, in ms, a call may take before anything is said of it. */
const SILENT_MS = 1_500;

const SILENT: CallObserver = { answered: () => undefined, lost: () => undefined, end: () => undefined };

/** Begins to wait; says nothing where `stream` is no terminal or `quiet` is set. */
export function showCallProgress(stream: OutputStream, quiet: boolean): CallObserver {
  if (quiet || stream.isTTY !== true) return SILENT;
  let text = 'waiting for n3xd to answer';
  let progress: Progress | undefined;
  let isOver = false;
  const say = (next: string): void => {
    text = next;
    progress?.update(text);
  };
  const begin = async (): Promise<void> => {
    // Most calls are over long before that: they need not load it.
    const { startProgress } = await import('./progress.ts');
    if (isOver) return;
    progress = startProgress(stream, quiet);
    progress.update(text);
  };
  const timer = setTimeout(() => void begin(), SILENT_MS);
  return {
    answered: (code) => say(textOf(code)),
    lost: () => say('n3xd does not answer: trying again'),
    end() {
      isOver = true;
      clearTimeout(timer);
      progress?.stop();
    },
  };
}

function textOf(code: ErrorCode): string {
  if (code === ERROR_CODES.noQuorum) return 'no quorum: waiting for a leader that a majority of the servers follows';
  if (code === ERROR_CODES.overloaded) return 'n3xd is overloaded: trying again';
  return 'no answer in time: asking again';
}
