/** Keeps the metrics in a file for the textfile collector of node_exporter. */

import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { replaceFile } from '../../base/atomic-file.ts';
import { rm } from '../../base/disk.ts';

/** Time in ms between two versions of the file. */
const INTERVAL_MS = 15_000;

/**
 * Rewrites the file periodically. The returned function stops that and removes the file, because stale values would
 * look current.
 */
export function keepTextfile(
  path: string,
  text: () => Promise<Buffer>,
  journal: Pick<JournalPort, 'log'>,
): () => Promise<void> {
  const abort = new AbortController();
  let lastProblem = '';
  const report = (error: unknown): void => {
    const message = describeError(error);
    if (message !== lastProblem) journal.log('error', 'metrics.notWritten', { path, message });
    lastProblem = message;
  };
  const write = async (): Promise<void> => {
    const content = await text();
    // No sync: the file need not survive a crash, and the log's own syncs would wait for it.
    await replaceFile(path, 0o644, (file) => file.writeFile(content));
    lastProblem = '';
  };
  const writing = (async () => {
    do await write().catch(report);
    while (await sleep(INTERVAL_MS, true, { signal: abort.signal }).catch(() => false));
    await rm(path, { force: true }).catch(report);
  })();
  return () => {
    abort.abort();
    return writing;
  };
}
