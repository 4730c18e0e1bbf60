/** A thread that plants one bug, and plays seeds until a rule is broken. It posts what it found, or undefined. */
import { parentPort, workerData } from 'node:worker_threads';
import { plant } from '../mutations/rewrite.ts';
import type { MirrorBug } from './bugs.ts';

const { bug, seeds }: { bug: MirrorBug; seeds: number } = workerData;
plant([bug]);
const { playMirror } = await import('./run.ts');

function search(): string | undefined {
  for (let seed = bug.seed; seed < bug.seed + seeds; seed++) {
    try {
      playMirror(bug.engine, seed);
    } catch (error) {
      return `seed ${seed}: ${error instanceof Error ? error.message : error}`;
    }
  }
  return undefined;
}

parentPort?.postMessage(search());
