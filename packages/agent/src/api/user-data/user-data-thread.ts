/** The thread of `check.ts`. It answers each text with its flaw. `scripts/build.ts` bundles it as a separate program. */
import { parentPort } from 'node:worker_threads';
import { userDataFlaw } from './formats.ts';

parentPort?.on('message', (text: string) => parentPort?.postMessage(userDataFlaw(text)));
