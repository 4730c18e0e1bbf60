/** Marks the data directory once no older n3xd can run in this cluster. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { DataDirectory } from '../store/data-directory.ts';
import type { LoopShell } from './loop-shell.ts';

/**
 * Raises the data directory's format whenever the cluster's command format changes, until the shell stops. After a
 * failure, the next start of n3xd tries again.
 */
export function trackCommandFormat(
  shell: Pick<LoopShell, 'state' | 'subscribe'>,
  data: Pick<DataDirectory, 'raiseFormat'>,
  journal: Pick<JournalPort, 'log'>,
): void {
  let lastFormat: number | undefined;
  const check = (): void => {
    const format = shell.state.cluster?.commandFormat;
    if (format === undefined || format === lastFormat) return;
    lastFormat = format;
    data.raiseFormat(format).catch((error: unknown) => {
      const message = `${describeError(error)}. An older n3xd may take the directory for damaged: fix the cause, and restart n3xd`;
      journal.log('warn', 'storage.formatKept', { message });
    });
  };
  shell.subscribe({ changed: check, reset: check });
  check();
}
