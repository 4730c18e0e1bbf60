/** Plants a bug in this thread before any code of the core is loaded, then runs the program. */
import { parentPort, workerData } from 'node:worker_threads';
import { plant } from '../mutations/rewrite.ts';
import type { PlantedData, PlantedMessage } from './planted.ts';

const { planted, args }: PlantedData & { readonly args: readonly string[] } = workerData;
const unloadedFiles = plant(planted.rewrites);
const { run } = await import('../program.ts');
if (unloadedFiles().length > 0)
  throw new Error(`${planted.name} changes ${unloadedFiles().join(', ')}, but no module loads that`);

const post = (message: PlantedMessage): void => parentPort?.postMessage(message);
const code = await run(args, {
  out: (line) => post({ type: 'out', line }),
  err: (line) => post({ type: 'err', line }),
});
post({ type: 'exit', code });
