/** Restricts the permissions of VM files that older versions left readable for every user of the host. */
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { type Layout, makeVmFilesPrivate } from '../microvm/layout.ts';

/** Removes other users' access to the files of all managed VMs. Never rejects. */
export async function restrictOldFiles(layout: Layout, journal: JournalPort): Promise<void> {
  try {
    for (const name of await layout.names()) {
      if ((await layout.claim(name)).kind === 'managed') await makeVmFilesPrivate(layout, name);
    }
  } catch (error) {
    journal.log('warn', 'microvm.filesNotClosed', { error: describeError(error) });
  }
}
