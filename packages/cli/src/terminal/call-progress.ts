/** Shows on a terminal what a slow API call is waiting for. That may be a leader with a quorum, or slow work. */
import { ERROR_CODES, type ErrorCode } from '@n3x/core/base/errors';
import type { CallObserver } from '../sdk/client/api-client.ts';
import type { Progress } from './progress.ts';
import type { OutputStream } from './terminal.ts';

/** How long, in ms, a call may take before its progress line appears. */
const PROGRESS_DELAY_MS = 1_500;

/**
 * Returns an observer that shows a progress line once the call is slow. Returns none if `stream` is not a terminal
 * or `quiet` is set.
 */
export function showCallProgress(stream: OutputStream, quiet: boolean): CallObserver | undefined {
  if (quiet || stream.isTTY !== true) return undefined;
  let text = 'waiting for n3xd to answer';
  let progress: Progress | undefined;
  let isOver = false;
  const say = (next: string): void => {
    text = next;
    progress?.update(text);
  };
  const begin = async (): Promise<void> => {
    // Imported lazily, because most calls finish before the progress line is due.
    const { startProgress } = await import('./progress.ts');
    if (isOver) return;
    progress = startProgress(stream, quiet);
    progress.update(text);
  };
  const timer = setTimeout(() => void begin(), PROGRESS_DELAY_MS);
  return {
    working: say,
    answered: (code) => say(retryText(code)),
    lost: () => say('n3xd does not answer: trying again'),
    end() {
      isOver = true;
      clearTimeout(timer);
      progress?.stop();
    },
  };
}

function retryText(code: ErrorCode): string {
  if (code === ERROR_CODES.noQuorum) return 'no quorum: waiting for a leader that a majority of the servers follows';
  if (code === ERROR_CODES.overloaded) return 'n3xd is overloaded: trying again';
  return 'no answer in time: asking again';
}
