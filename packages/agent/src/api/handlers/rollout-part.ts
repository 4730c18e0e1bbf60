/** Tracks a host's progress in a rollout, so that a stream that follows the host's log knows when to end. */
import { hostOf } from '@n3x/core/machine/rollout/guard';
import type { Rollout } from '@n3x/core/model/rollout/rollout';
import { isHostDone } from '@n3x/core/model/rollout/rollout-host';
import type { ApiBackend } from '../calls/backend.ts';

/** Time in ms for the last lines to arrive. */
const LINGER_MS = 1_500;

/** Signals for the progress of one host in a rollout. */
export interface RolloutSignals {
  /** Aborts when the host has built its system. */
  readonly built: AbortSignal;
  /** Aborts a moment after the host has finished, or is no longer in the rollout. */
  readonly through: AbortSignal;
  readonly stop: () => void;
}

/** Tracks a host's progress until `stop` is called. */
export function trackRolloutHost(backend: ApiBackend, { name, createdIndex }: Rollout, hostId: number): RolloutSignals {
  const built = new AbortController();
  const finished = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  const check = (): void => {
    const state = backend.state();
    const rollout = state?.table('rollout').get(name);
    // Undefined if the rollout is gone, or another one now has its name.
    const hostProgress =
      state == null || rollout?.createdIndex !== createdIndex ? undefined : hostOf(state, rollout, hostId);
    if (hostProgress?.step === 'building') return;
    built.abort();
    clearTimeout(timer);
    // A host that is being rolled back no longer counts as finished.
    if (hostProgress === undefined || isHostDone(hostProgress)) timer = setTimeout(() => finished.abort(), LINGER_MS);
  };
  const unsubscribe = backend.subscribe({ changed: check, reset: check });
  check();
  return {
    built: built.signal,
    through: finished.signal,
    stop: () => {
      clearTimeout(timer);
      unsubscribe();
    },
  };
}
