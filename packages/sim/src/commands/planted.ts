/**
 * Runs a command with a *planted bug*: a deliberate bug that tests the checkers. A bug in the messages between a host's
 * loop and the simulated world is planted in the run itself. A bug in the core's source must be planted in a thread
 * before the core is loaded there.
 */
import { isMainThread, Worker, workerData } from 'node:worker_threads';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { MUTATIONS } from '../mutations/mutants.ts';
import type { Mutation } from '../mutations/mutation.ts';
import type { Rewrite } from '../mutations/rewrite.ts';
import type { ProgramOutput } from './program-output.ts';

/** Start data of a thread with a planted bug. */
export interface PlantedData {
  readonly planted: { readonly name: string; readonly rewrites: readonly Rewrite[] };
}

/** Messages from the thread of a program. */
export type PlantedMessage =
  { readonly type: 'out' | 'err'; readonly line: string } | { readonly type: 'exit'; readonly code: number };

/** The planted bug with this name. Throws `N3X_INVALID` when there is none. */
export function plantedBug(name: string): Mutation {
  const found = MUTATIONS.find((mutation) => mutation.name === name);
  if (found !== undefined) return found;
  throw new N3xError(ERROR_CODES.invalid, `unknown planted bug ${name}: \`n3x-sim list\` shows all`);
}

/** Whether a run with this bug needs its own thread, and this is not that thread. */
export function needsThread({ name, rewrites = [] }: Mutation): boolean {
  if (rewrites.length === 0) return false;
  const data: Partial<PlantedData> | null = isMainThread ? null : workerData;
  return data?.planted?.name !== name;
}

/** Start data for a thread that runs with this bug. */
export function plantedData({ name, rewrites = [] }: Mutation): PlantedData {
  return { planted: { name, rewrites } };
}

/** Executes `args` in a thread with the planted bug. Returns the exit code. */
export function runPlanted(args: readonly string[], mutation: Mutation, { out, err }: ProgramOutput): Promise<number> {
  const worker = new Worker(new URL('./planted-thread.ts', import.meta.url), {
    workerData: { ...plantedData(mutation), args },
  });
  return new Promise((resolve, reject) => {
    worker.on('message', (message: PlantedMessage) => {
      if (message.type === 'exit') resolve(message.code);
      else if (message.type === 'out') out(message.line);
      else err(message.line);
    });
    worker.once('error', reject);
    worker.once('exit', (code) => reject(new Error(`the thread of a planted bug ended with ${code}`)));
  });
}
