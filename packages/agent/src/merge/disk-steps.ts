/**
 * The steps that give a host's files the ids and the marks of the cluster that it has merged into. None touches an
 * image or a process. All can be repeated from the first, as long as no loop has run since.
 */
import { dirname } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../base/atomic-file.ts';
import { rename } from '../base/disk.ts';
import { exists } from '../base/files.ts';
import { replaceLink } from '../base/guarded-files.ts';
import { readMark, writeMark } from '../base/mark.ts';
import { writeCdroms } from '../drivers/microvm/cdroms-file.ts';
import type { Layout } from '../drivers/microvm/layout.ts';
import { updateLive } from '../drivers/microvm/live-file.ts';
import { changePlacesRecord, readPlacesRecord } from '../drivers/microvm/places-file.ts';

export const diskStepSchema = z.discriminatedUnion('type', [
  /** `to` is free when its turn comes, and no later step frees it again. So the step is done once `to` exists. */
  z.strictObject({ type: z.literal('rename'), from: z.string(), to: z.string() }),
  /** Replaces a record of n3x in a pool. */
  z.strictObject({ type: z.literal('record'), path: z.string(), text: z.string() }),
  z.strictObject({ type: z.literal('link'), path: z.string(), target: z.string() }),
  /** Changes the records in a VM's directory. Their other parts may change meanwhile, with its process. */
  z.strictObject({
    type: z.literal('vm'),
    name: z.string(),
    epoch: z.int(),
    /** The uids of the volumes in its places, by their names. */
    attached: z.record(z.string(), z.string()),
    cdroms: z.array(z.string().nullable()),
  }),
  z.strictObject({ type: z.literal('mark'), directory: z.string() }),
]);
export type DiskStep = z.infer<typeof diskStepSchema>;

async function renumberVm(layout: Layout, { name, epoch, attached, cdroms }: DiskStep & { type: 'vm' }): Promise<void> {
  await layout.updateMarker(name, (marker) => ({ ...marker, epoch }));
  const places = (await readPlacesRecord(layout, name)).attached;
  await changePlacesRecord(layout, name, {
    attached: places.map((one) => ({ ...one, uid: attached[one.name] ?? one.uid })),
  });
  if (cdroms.length > 0) await writeCdroms(layout, name, cdroms);
  // A later live migration may begin at the index of one that has ended.
  await updateLive(layout, name, { transfer: undefined });
}

/** Performs the steps durably. `mark` is the new mark of this host. Rejects with `N3X_STORAGE` or the system's error. */
export async function performDiskSteps(
  layout: Layout,
  steps: readonly DiskStep[],
  mark: { readonly cluster: string; readonly host: string },
): Promise<void> {
  for (const step of steps) {
    switch (step.type) {
      case 'rename':
        if (!(await exists(step.to))) await rename(step.from, step.to);
        else if (((await readMark(step.to))?.host ?? mark.host) !== mark.host)
          throw new N3xError('N3X_STORAGE', `another host has made ${step.to} meanwhile: move it away`);
        await syncDirectory(dirname(step.to));
        break;
      case 'record':
        await writeFileAtomically(step.path, step.text, 0o644);
        break;
      case 'link':
        await replaceLink(step.path, step.target);
        await syncDirectory(dirname(step.path));
        break;
      case 'vm':
        await renumberVm(layout, step);
        break;
      case 'mark':
        await writeMark(step.directory, mark);
    }
  }
}
