/**
 * Loads Cedar, the engine for policies, which is WebAssembly. It needs much memory, so only clusters with policies load
 * it.
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type * as CedarWasm from '@cedar-policy/cedar-wasm/nodejs';
import { N3xError } from '@n3x/core/base/errors';
import { Slots } from '../base/slots.ts';
import { clientGone, withDeadline } from '../base/waiting.ts';

/** One instance. After a call has thrown, all its later calls fail. */
export type Cedar = typeof CedarWasm;

const MODULE = '@cedar-policy/cedar-wasm/nodejs';
const load = createRequire(import.meta.url);

/** Cedar's results for the text of a policy. */
export interface PolicyValidation {
  readonly validation: CedarWasm.ValidationAnswer;
  readonly parts: CedarWasm.PolicySetTextToPartsAnswer;
}

/** The program of the thread that validates a text. */
const VALIDATE = `
  const { parentPort, workerData: { path, schema, text } } = require('node:worker_threads');
  const cedar = require(path);
  const validation = cedar.validate({ schema, policies: { staticPolicies: text } });
  parentPort.postMessage({ validation, parts: cedar.policySetTextToParts(text) });`;

/** Maximum number of texts that are being validated or wait for it. */
export const VALIDATIONS_MAX = 16;
/** Time in ms after which a thread is ended. */
const LIMIT_MS = 10_000;

/** Validates a text. `signal` takes it out of the queue. */
type Validate = (schema: CedarWasm.Schema, text: string, signal?: AbortSignal) => Promise<PolicyValidation>;

/** Makes a queue that runs one thread at a time, because each loads Cedar again. Only tests pass arguments. */
export function validationQueue(program = VALIDATE, limitMs = LIMIT_MS): Validate {
  const slots = new Slots(1);
  let count = 0;
  const run = async (schema: CedarWasm.Schema, text: string): Promise<PolicyValidation> => {
    const { Worker } = await import('node:worker_threads');
    const workerData = { path: load.resolve(MODULE), schema, text };
    const worker = new Worker(program, { eval: true, execArgv: [], workerData });
    try {
      const [verdict] = await withDeadline(once(worker, 'message'), limitMs, 'checking the policy', () => undefined);
      return verdict;
    } catch (cause) {
      if (!(cause instanceof N3xError)) throw cause;
      const message = `${cause.message}: split it, or try again when this host is less busy`;
      throw new N3xError(cause.code, message, { details: { outcome: 'none' } });
    } finally {
      await worker.terminate();
    }
  };
  return async (schema, text, signal) => {
    if (count >= VALIDATIONS_MAX) {
      const message = `this host has ${VALIDATIONS_MAX} other policies to check: try again later`;
      throw new N3xError('N3X_OVERLOADED', message, { details: { outcome: 'none' } });
    }
    count += 1;
    try {
      return await slots.run(() => run(schema, text), signal);
    } catch (cause) {
      throw signal?.aborted ? clientGone({ cause }) : cause;
    } finally {
      count -= 1;
    }
  };
}

/**
 * Validates a text in a separate thread, so that it cannot block the loop or break the instance that decides requests.
 * Rejects with Cedar's error, with `N3X_OVERLOADED` if the queue is full, or with `N3X_TIMEOUT`.
 */
export const validateInThread = validationQueue();

/** A new instance, which shares no memory with others. */
export function loadCedar(): Cedar {
  const path = load.resolve(MODULE);
  try {
    return load(path);
  } finally {
    delete load.cache[path];
  }
}
