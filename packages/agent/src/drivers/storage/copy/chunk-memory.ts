/**
 * Frees the memory of transferred chunks early. Each chunk passes through several buffers, which are young V8 objects
 * with memory outside the heap. V8 counts that memory, and collects the whole heap after about 30 MiB of it. That takes
 * tens of ms, several times a second, and delays heartbeats. Collecting only the young objects takes one or two ms.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Bytes of chunks after which young objects are collected. */
const COLLECT_EVERY_BYTES = 4 * 1_048_576;

let collect: ((options: { readonly type: 'minor' }) => void) | undefined;
let passedBytes = 0;

/** Counts the bytes that any copy has transferred, and runs a minor garbage collection after each `COLLECT_EVERY_BYTES`. */
export function countTransferred(bytes: number): void {
  passedBytes += bytes;
  if (passedBytes < COLLECT_EVERY_BYTES) return;
  passedBytes = 0;
  collect ??= createMinorCollector();
  collect({ type: 'minor' });
}

function createMinorCollector(): (options: { readonly type: 'minor' }) => void {
  // V8 exposes `gc` only in contexts created after this call.
  setFlagsFromString('--expose-gc');
  const found: unknown = runInNewContext('gc');
  return (options) => {
    if (typeof found === 'function') Reflect.apply(found, undefined, [options]);
  };
}
