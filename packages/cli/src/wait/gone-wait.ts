/** Waits until a host or a volume no longer exists. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Context, WAIT_TIMEOUT_MS } from '../invocation/context.ts';
import { pollWithProgress } from './poll.ts';

/** A host that has left answers that it has no cluster. */
const GONE_CODES: readonly string[] = [ERROR_CODES.notFound, ERROR_CODES.notInitialised];

/** Rejects with `CommandFailure` when time is up or the user interrupts. */
export async function waitUntilGone(context: Context, kind: 'host' | 'volume', name: string): Promise<void> {
  const { client, terminal } = context;
  const deadline = context.deadline(WAIT_TIMEOUT_MS);
  const check = async (): Promise<true | undefined> => {
    const read = { deadline: context.requestDeadline(), signal: terminal.interrupted, query: {} };
    try {
      if (kind === 'host') await client.call('getHost', { ...read, params: { name } });
      else await client.call('getVolume', { ...read, params: { ref: name } });
    } catch (error) {
      if (error instanceof N3xError && GONE_CODES.includes(error.code)) return true;
      throw error;
    }
    return undefined;
  };
  const waitStatus = () => ({ what: `${kind} ${name} to be gone`, show: `n3xctl ${kind} show ${name}` });
  await pollWithProgress(context, deadline, waitStatus, check);
}
