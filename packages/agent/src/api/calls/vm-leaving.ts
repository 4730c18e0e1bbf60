/** Notices when a VM leaves its host, so that streams from there can end. */
import type { Vm } from '@n3x/core/model/vm/vm';
import type { ApiBackend } from './backend.ts';

/** How long, in ms, a host may take to end a stream of a VM that has left it, before another host cuts the stream. */
export const LEFT_LINGER_MS = 2_000;

/**
 * Calls `onLeft` once, as soon as `vm` is deleted or is no longer on the host `hostId`. Returns a function that stops
 * watching.
 */
export function whenVmLeaves(backend: ApiBackend, vm: Vm, hostId: number, onLeft: () => void): () => void {
  let stopped = false;
  const check = (): void => {
    const now = backend.state()?.vm(vm.name);
    if (stopped || (now?.uid === vm.uid && now.assignment?.hostId === hostId)) return;
    stop();
    onLeft();
  };
  const unsubscribe = backend.subscribe({
    changed: (changes) => {
      if (changes.some(({ kind, name }) => kind === 'vm' && name === vm.name)) check();
    },
    reset: check,
  });
  const stop = (): void => {
    stopped = true;
    unsubscribe();
  };
  check();
  return stop;
}
