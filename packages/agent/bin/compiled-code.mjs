/** Avoids events after which V8 drops its fast code. They would come in the middle of a daemon's work. */
import { executionAsyncResource } from 'node:async_hooks';
import { setFlagsFromString } from 'node:v8';

const FLAGS = [
  // Each change of V8's guess about an object's lifetime would discard compiled code.
  '--no-allocation-site-pretenuring',
  // Messages, inputs and records have many shapes. Beyond four, V8 would look up each field in a hash table.
  '--max-valid-polymorphic-map-count=16',
  // Much code is warm and little is hot. Larger machine code only takes longer to compile.
  '--no-turbo-loop-peeling',
  '--no-turboshaft-loop-unrolling',
];

/** Never read. */
export const kept = [];

/** To be called before any code is optimized. */
export function keepCodeFast() {
  // Older versions lack some of them.
  if (Number.parseInt(process.versions.node, 10) >= 24) setFlagsFromString(FLAGS.join(' '));

  // The first detached buffer invalidates all code that uses typed arrays. Loading the cipher's WebAssembly detaches one.
  const buffer = new ArrayBuffer(1);
  structuredClone(buffer, { transfer: [buffer] });

  // A full collection drops the shape of Node's tick objects if none is alive. `process.nextTick` then stays on a slow path.
  process.nextTick(() => kept.push(executionAsyncResource()));
}
