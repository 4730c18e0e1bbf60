/** Caches values that are computed from the state, until the state changes. */
import type { ClusterState } from './state.ts';

/** Wraps the pure function `compute` so that it runs only once for each key, until an object of the state changes. */
export function memo<Value, Key = void>(
  compute: (state: ClusterState, key: Key) => Value,
): (state: ClusterState, key: Key) => Value {
  const cacheByState = new WeakMap<ClusterState, { version: number; answers: Map<Key, { value: Value }> }>();
  return (state, key) => {
    let cache = cacheByState.get(state);
    if (cache?.version !== state.version) {
      cache = { version: state.version, answers: new Map() };
      cacheByState.set(state, cache);
    }
    const answer = cache.answers.get(key) ?? { value: compute(state, key) };
    cache.answers.set(key, answer);
    return answer.value;
  };
}
