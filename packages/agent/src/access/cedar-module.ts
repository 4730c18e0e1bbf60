/** Loads Cedar, which is WebAssembly. It needs much memory, so only clusters with policies load it. */
import { createRequire } from 'node:module';
import type * as CedarWasm from '@cedar-policy/cedar-wasm/nodejs';

/** One instance. After a call has thrown, all its later calls fail. */
export type Cedar = typeof CedarWasm;

/** A new instance, which shares no memory with others. */
export function loadCedar(): Cedar {
  const load = createRequire(import.meta.url);
  const path = load.resolve('@cedar-policy/cedar-wasm/nodejs');
  try {
    return load(path);
  } finally {
    delete load.cache[path];
  }
}
