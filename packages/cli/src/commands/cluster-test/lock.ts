/** The lock of a cluster test. It keeps a second test, and a clean-up, away from the VMs of a running one. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { TEST_PROJECT } from './names.ts';
import { isClusterError } from './results.ts';

const TTL_MS = 60_000;
const RENEW_MS = 10_000;

/** A held lock. Disposal releases it. */
export interface TestLock extends AsyncDisposable {
  /** Aborts if the lock was lost. The VMs may then be those of another test. */
  readonly lost: AbortSignal;
}

/** Takes the lock, also from an earlier process with the same `holder`. Rejects with `N3X_LOCKED` while another has it. */
export async function takeLock(context: Context, holder: string): Promise<TestLock> {
  const params = { name: TEST_PROJECT };
  const { claim } = await context
    .call('acquireLock', { params, body: { holder, reason: 'n3xctl cluster test', ttlMs: TTL_MS } })
    .catch((cause: unknown) => {
      if (!(cause instanceof N3xError) || cause.code !== ERROR_CODES.locked) throw cause;
      const hint = `wait for it. If it was killed, its lock ends within ${TTL_MS / 1000} s`;
      throw new CommandFailure(cause.code, `another test is running: ${cause.message}`, { hint, cause });
    });
  const lost = new AbortController();
  const send = async (operation: 'renewLock' | 'releaseLock'): Promise<void> => {
    const body = { holder, token: claim.token ?? claim.ticket };
    await context.call(operation, { params, body, deadline: new Deadline(RENEW_MS) }).catch((error: unknown) => {
      // After any other error of the cluster, the next renewal tries again, or the claim expires.
      if (!isClusterError(error)) throw error;
      if (error instanceof N3xError && error.code === ERROR_CODES.lockLost) lost.abort();
    });
  };
  const timer = setInterval(() => void send('renewLock'), RENEW_MS);
  return {
    lost: lost.signal,
    [Symbol.asyncDispose]: () => {
      clearInterval(timer);
      return send('releaseLock');
    },
  };
}
