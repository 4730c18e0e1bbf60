/** Avoids two events after which V8 drops its fast code. Both would come in the middle of a daemon's work. */
import { executionAsyncResource } from 'node:async_hooks';

/** Never read. */
export const kept = [];

/** To be called before any code is optimized. */
export function keepCodeFast() {
  // The first detached buffer invalidates all code that uses typed arrays. Loading the cipher's WebAssembly detaches one.
  const buffer = new ArrayBuffer(1);
  structuredClone(buffer, { transfer: [buffer] });

  // A full collection drops the shape of Node's tick objects if none is alive. `process.nextTick` then stays on a slow path.
  process.nextTick(() => kept.push(executionAsyncResource()));
}
