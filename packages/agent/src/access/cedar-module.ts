/** Loads Cedar, which is WebAssembly. It needs much memory, so only clusters with policies load it. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type * as CedarWasm from '@cedar-policy/cedar-wasm/nodejs';

/** One instance. After a call has thrown, all its later calls fail. */
export type Cedar = typeof CedarWasm;

const MODULE = '@cedar-policy/cedar-wasm/nodejs';
const load = createRequire(import.meta.url);

/** What Cedar says about the text of a policy. */
export interface Verdict {
  readonly validation: CedarWasm.ValidationAnswer;
  readonly parts: CedarWasm.PolicySetTextToPartsAnswer;
}

const VALIDATE = `
  const { parentPort, workerData: { path, schema, text } } = require('node:worker_threads');
  const cedar = require(path);
  const validation = cedar.validate({ schema, policies: { staticPolicies: text } });
  parentPort.postMessage({ validation, parts: cedar.policySetTextToParts(text) });`;

/**
 * Validates a text in a thread of its own, because that would hold up the loop. A bad text cannot break the instance that
 * decides either. Rejects with what Cedar throws.
 */
export async function validateApart(schema: CedarWasm.Schema, text: string): Promise<Verdict> {
  const { Worker } = await import('node:worker_threads');
  const workerData = { path: load.resolve(MODULE), schema, text };
  const [verdict] = await once(new Worker(VALIDATE, { eval: true, execArgv: [], workerData }), 'message');
  return verdict;
}

/** A new instance, which shares no memory with others. */
export function loadCedar(): Cedar {
  const path = load.resolve(MODULE);
  try {
    return load(path);
  } finally {
    delete load.cache[path];
  }
}
