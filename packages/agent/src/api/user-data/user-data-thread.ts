/**
 * The worker thread of `check.ts`. It answers each user-data document with its first flaw, if any. `scripts/build.ts`
 * bundles it as a separate program.
 */
import { parentPort } from 'node:worker_threads';
import { userDataFlaw } from './formats.ts';

parentPort?.on('message', (text: string) => parentPort?.postMessage(userDataFlaw(text)));
