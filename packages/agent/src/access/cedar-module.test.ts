import type { Worker } from 'node:worker_threads';
import t, { type Test } from 'tap';
import { VALIDATIONS_MAX, validationQueue } from './cedar-module.ts';
import { checkPolicy } from './policy-check.ts';

/** Stands in for Cedar: it answers with the text, unless the text tells it to fail. */
const ECHO = `
  const { parentPort, workerData: { text } } = require('node:worker_threads');
  if (text === 'throw') throw new RangeError('too deep');
  parentPort.postMessage(text);`;

/** Counts the threads that start during a test. */
function watchThreads(t: Test) {
  const threads = { started: 0, running: 0, most: 0 };
  const count = (worker: Worker): void => {
    threads.started += 1;
    threads.most = Math.max(threads.most, ++threads.running);
    worker.once('exit', () => threads.running--);
  };
  process.on('worker', count);
  t.teardown(() => void process.off('worker', count));
  return threads;
}

t.test('one thread runs at a time, and each text gets its own answer or error', async (t) => {
  const threads = watchThreads(t);
  const validate = validationQueue(ECHO);
  t.match(await Promise.allSettled(['a', 'throw', 'b'].map((text) => validate('', text))), [
    { value: 'a' },
    { reason: { name: 'RangeError' } },
    { value: 'b' },
  ]);
  t.same(threads, { started: 3, running: 0, most: 1 });
});

t.test('a thread that never answers is ended, and the next text gets its turn', async (t) => {
  const threads = watchThreads(t);
  const validate = validationQueue('for (;;);', 200);
  const late = { code: 'N3X_TIMEOUT', message: /^checking the policy .*: split it.*$/, details: { outcome: 'none' } };
  await Promise.all(['a', 'b'].map((text) => t.rejects(validate('', text), late)));
  t.same(threads, { started: 2, running: 0, most: 1 });
});

t.test('a full queue refuses, and clients that disconnect give their places back', async (t) => {
  const threads = watchThreads(t);
  const check = (signal?: AbortSignal) => checkPolicy('rule', 'permit(principal, action, resource);', signal);
  const gone = new AbortController();
  const first = check();
  const waiting = Array.from({ length: VALIDATIONS_MAX - 1 }, () => check(gone.signal));
  const refused = check();
  gone.abort();
  await Promise.all([
    t.rejects(refused, { code: 'N3X_OVERLOADED', message: /^this host has 16 other policies.*try again later$/ }),
    ...waiting.map((one) => t.rejects(one, { code: 'N3X_TIMEOUT' })),
  ]);
  await t.resolves(Promise.all([first, check(), check()]));
  t.same(threads, { started: 3, running: 0, most: 1 });
});
