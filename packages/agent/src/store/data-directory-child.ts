/**
 * A child process for tests. It opens the data directory in its argument, reports that, and holds it until it is
 * killed.
 */
import { openDataDirectory } from './data-directory.ts';

await openDataDirectory(process.argv[2] ?? '', { n3xVersion: '0.1.0', onStored: () => undefined });
console.log('open');
setInterval(() => undefined, 60_000);
