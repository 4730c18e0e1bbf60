/** The program's entry point. Connects {@link run} to this process. */

import { tuneEngine } from './engine.ts';
import { run } from './program.ts';

tuneEngine();

// A reader may close the pipe early, like `head`. That is not a failure.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  process.exit(error.code === 'EPIPE' ? 0 : 3);
});

process.exitCode = await run(process.argv.slice(2), {
  out: (line) => process.stdout.write(`${line}\n`),
  err: (line) => process.stderr.write(`${line}\n`),
});
