/** Reads from the API that repeat automatically when the cluster changes. */
import type { OperationId, RouteResult } from '@n3x/core/api/routes';
import type { ErrorBody } from '@n3x/core/base/errors';
import type { ObjectKind } from '@n3x/core/model/object';
import { useEffect, useState } from 'preact/hooks';
import { call, type Input } from '../api/client.ts';
import { problemOf } from '../api/request.ts';
import { changes, clock, rightsGeneration, visible, watchGeneration } from './connection.ts';

/** The last answer, and the failure of the last request. Both are absent during the first request. */
export interface Reading<T> {
  readonly data?: T | undefined;
  readonly problem?: ErrorBody | undefined;
}

/** A reason to read again: a change of a kind or of one object, or a step of the clock. */
export type Trigger = ObjectKind | `${ObjectKind}/${string}` | 'clock';

/** Shortest and longest pause between two requests in ms. A slow request gets a longer pause, to spare n3xd. */
const PAUSE_MIN_MS = 500;
const PAUSE_MAX_MS = 5000;
/** After these errors, the last answer must not be shown any more. */
const FINAL_CODES: readonly ErrorBody['code'][] = ['N3X_NOT_FOUND', 'N3X_FORBIDDEN'];

/** A read that repeats. */
export interface Watch {
  refresh(): void;
  stop(): void;
}

/** Loads now, after each trigger, and after missed changes. Without triggers it loads once. One request runs at a time. */
export function watch<T>(
  load: (signal: AbortSignal) => Promise<T>,
  triggers: readonly Trigger[],
  show: (reading: Reading<T>) => void,
): Watch {
  const stopped = new AbortController();
  let last: Reading<T> = {};
  let needsLoad = false;
  let isLoading = false;
  const run = async () => {
    if (isLoading) return;
    isLoading = true;
    while (needsLoad && visible.value && !stopped.signal.aborted) {
      needsLoad = false;
      const startedAtMs = performance.now();
      try {
        last = { data: await load(stopped.signal) };
      } catch (error) {
        const problem = problemOf(error);
        last = { problem, data: FINAL_CODES.includes(problem.code) ? undefined : last.data };
      }
      if (!stopped.signal.aborted) show(last);
      const pauseMs = Math.min(PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, 4 * (performance.now() - startedAtMs)));
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    isLoading = false;
  };
  const refresh = () => {
    // Do not retry a forbidden read, because each refusal would add a line to the audit log.
    needsLoad = last.problem?.code !== 'N3X_FORBIDDEN';
    void run();
  };
  const cleanups = [() => stopped.abort(), visible.listen(run)];
  if (triggers.length > 0) {
    const failed = () => last.problem !== undefined && !FINAL_CODES.includes(last.problem.code);
    cleanups.push(
      watchGeneration.listen(refresh),
      rightsGeneration.listen(() => {
        last = { data: last.data };
        refresh();
      }),
      // After a refused key, wait until the watch opens again. Each refusal is a line in the audit log.
      clock.listen(
        () => last.problem?.code !== 'N3X_UNAUTHENTICATED' && (triggers.includes('clock') || failed()) && refresh(),
      ),
      changes.listen((batch) => {
        if (batch.some(({ kind, name }) => triggers.includes(kind) || triggers.includes(`${kind}/${name}`))) refresh();
      }),
    );
  }
  refresh();
  return {
    refresh,
    stop: () => {
      for (const end of cleanups) end();
    },
  };
}

/** Watches what `load` reads while the component is shown, and begins again when `key` changes. `null` reads nothing. */
export function useWatched<T>(
  key: string,
  load: ((signal: AbortSignal) => Promise<T>) | null,
  triggers: readonly Trigger[],
): Reading<T> {
  const [state, setState] = useState<{ key: string; reading: Reading<T> }>();
  useEffect(() => (load ? watch(load, triggers, (reading) => setState({ key, reading })).stop : undefined), [key]);
  return state?.key === key ? state.reading : {};
}

/** Watches a route while the component is shown. With `null` as input it reads nothing. */
export function useRead<Id extends OperationId>(
  id: Id,
  input: Input<Id> | null,
  triggers: readonly Trigger[],
): Reading<RouteResult<Id>> {
  return useWatched(JSON.stringify([id, input]), input && ((signal) => call(id, input, signal)), triggers);
}
