/** Notes about projects. */
import { hasPassword, withoutSecrets } from '../base/url-secrets.ts';
import type { Note } from '../model/note.ts';
import type { Project } from '../model/project/project.ts';

/**
 * Returns the notes for a new or changed project: the risks of newly approved sources, and that a disk quota does not
 * limit snapshots.
 */
export function projectNotes(before: Project | undefined, after: Project): Note[] {
  const { name, quotas, approved } = after;
  const notes: Note[] = [];
  for (const ref of approved?.sources ?? []) {
    if (before?.approved?.sources.includes(ref)) continue;
    const shown = hasPassword(ref) ? withoutSecrets(ref) : ref;
    notes.push({ code: 'SourceGivesRoot', message: `everyone who can push to ${shown} can become root on the hosts` });
    if (hasPassword(ref))
      notes.push({
        code: 'SecretExposed',
        message: `everybody who may update the VMs of the project can read the password in ${shown}`,
      });
  }
  const diskQuotaMib = quotas.diskMib?.maximum;
  const limitsDisk = diskQuotaMib !== undefined && diskQuotaMib !== before?.quotas.diskMib?.maximum;
  if (limitsDisk && quotas.snapshotMib === undefined) {
    const message = `disk= does not limit snapshots: "n3xctl project set ${name} snapshots=SIZE" does`;
    notes.push({ code: 'SnapshotsUnlimited', message });
  }
  return notes;
}
