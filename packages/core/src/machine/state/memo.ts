/** Caches values that are computed from the state, until the state changes. */
import type { ClusterState } from './state.ts';

/** Wraps the pure function `compute` so that it runs only once for each key, until an object of the state changes. */
export function memo<Value, Key = void>(
  compute: (state: ClusterState, key: Key) => Value,
): (state: ClusterState, key: Key) => Value {
  const known = new WeakMap<ClusterState, { version: number; answers: Map<Key, { value: Value }> }>();
  return (state, key) => {
    let own = known.get(state);
    if (own?.version !== state.version) {
      own = { version: state.version, answers: new Map() };
      known.set(state, own);
    }
    const answer = own.answers.get(key) ?? { value: compute(state, key) };
    own.answers.set(key, answer);
    return answer.value;
  };
}
