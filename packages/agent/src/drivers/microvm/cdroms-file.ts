/** `cdroms.json`, in a VM's state directory: the id of the image in each drive. */
import { parseJson } from '@n3x/core/base/json';
import type { Cdroms } from '@n3x/core/ports/driver';
import { z } from 'zod';
import type { Layout } from './layout.ts';

const FILE = 'cdroms.json';
const fileSchema = z.array(z.string().nullable());

/** Returns the id of the image in each CD-ROM drive. Without a readable file, all drives count as empty. */
export async function readCdroms(layout: Layout, name: string): Promise<Cdroms> {
  return fileSchema.safeParse(parseJson((await layout.readFile(name, FILE)) ?? '')).data ?? [];
}

/** Replaces the record. */
export async function writeCdroms(layout: Layout, name: string, cdroms: Cdroms): Promise<void> {
  await layout.writeFile(name, FILE, `${JSON.stringify(cdroms)}\n`);
}
