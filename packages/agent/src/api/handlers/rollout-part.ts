/** Tracks a host's progress in its rollout, so that a stream that follows its log can end. */
import { hostOf } from '@n3x/core/machine/rollout/guard';
import type { Rollout } from '@n3x/core/model/rollout/rollout';
import { isHostDone } from '@n3x/core/model/rollout/rollout-host';
import type { ApiBackend } from '../calls/backend.ts';

/** Time in ms for the last lines to arrive. */
const LINGER_MS = 1_500;

/** A host's part in a rollout. */
export interface RolloutPart {
  /** Aborts when the host has built its system. */
  readonly built: AbortSignal;
  /** Aborts a moment after its part is over. */
  readonly through: AbortSignal;
  readonly stop: () => void;
}

/** Tracks the part of a host until `stop` is called. */
export function trackPart(backend: ApiBackend, { name, createdIndex }: Rollout, hostId: number): RolloutPart {
  const built = new AbortController();
  const through = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  const check = (): void => {
    const state = backend.state();
    const rollout = state?.table('rollout').get(name);
    const one = state == null || rollout?.createdIndex !== createdIndex ? undefined : hostOf(state, rollout, hostId);
    if (one?.step === 'building') return;
    built.abort();
    clearTimeout(timer);
    // A host that is being rolled back no longer counts as finished.
    if (one === undefined || isHostDone(one)) timer = setTimeout(() => through.abort(), LINGER_MS);
  };
  const unsubscribe = backend.subscribe({ changed: check, reset: check });
  check();
  return {
    built: built.signal,
    through: through.signal,
    stop: () => {
      clearTimeout(timer);
      unsubscribe();
    },
  };
}
