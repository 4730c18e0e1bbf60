/**
 * Reads and writes `places.json`, in a VM's directory: the host paths at which its guest keeps data ("places"). They
 * are not in `n3x.json`, because earlier versions of n3x must be able to read that.
 */

import { parseJson } from '@n3x/core/base/json';
import { dataPlacesSchema, declarationSchema } from '@n3x/core/model/volume/data-place';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import type { Layout } from './layout.ts';

/** Name of the file. */
export const PLACES_FILE = 'places.json';

const fileSchema = z.object({
  /** The places of the installed build. Absent when they are unknown. */
  places: dataPlacesSchema.optional(),
  /** The runner that has these places. An earlier n3xd may install a different runner without updating this file. */
  runner: z.string().optional(),
  /**
   * The volumes that provided the storage for places at the last start. `declared` says which place each one serves.
   */
  attached: z.array(z.object({ uid: z.string(), name: z.string(), declared: declarationSchema, isShare: z.boolean() })),
  /**
   * The places without such a volume that have existed, each with the mount point of its file system on the host.
   * `isNew` marks an image that the runner of the last start was about to create.
   */
  seen: z.array(z.object({ path: z.string(), mount: z.string(), isNew: z.literal(true).optional() })),
  /** The image whose file system is being grown. After an interruption it must be repaired. */
  resizing: z.string().optional(),
  /** The images that the last start has left too small. */
  notGrown: z.array(z.object({ path: z.string(), why: z.string() })).optional(),
});
/** The content of the file. */
export type PlacesRecord = z.infer<typeof fileSchema>;

/** Reads the file. It counts as empty if it is missing or unreadable. */
export async function readPlacesRecord(layout: Pick<Layout, 'readFile'>, name: string): Promise<PlacesRecord> {
  const text = await layout.readFile(name, PLACES_FILE);
  return (text && fileSchema.safeParse(parseJson(text)).data) || { attached: [], seen: [] };
}

/** Changes fields of the file. Only actions on the VM call it, which run one at a time. Durable when it resolves. */
export async function changePlacesRecord(layout: Layout, name: string, changes: Partial<PlacesRecord>): Promise<void> {
  const before = await readPlacesRecord(layout, name);
  const text = JSON.stringify(fileSchema.parse({ ...before, ...changes }));
  if (text === JSON.stringify(before)) return;
  await writeFileAtomically(layout.path(name, PLACES_FILE), `${text}\n`, 0o644);
}
