/** The files of VMs from a time when every user of the host could read them. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { closeVmFiles, type Layout } from '../microvm/layout.ts';

/** Closes them to other users. Never rejects. */
export async function closeOldFiles(layout: Layout, journal: JournalPort): Promise<void> {
  try {
    for (const name of await layout.names()) {
      if ((await layout.claim(name)).kind === 'managed') await closeVmFiles(layout, name);
    }
  } catch (error) {
    journal.log('warn', 'microvm.filesNotClosed', { error: describeError(error) });
  }
}
