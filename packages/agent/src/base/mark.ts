/**
 * Reads and writes marks. A mark is the file `n3x-host.json` next to everything that n3x creates on a disk, and names
 * the cluster and host that created it. It is a separate file, so that versions of n3x without marks can still read the
 * rest.
 */

import { join } from 'node:path';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { nameSchema } from '@n3x/core/model/names';
import type { Mark } from '@n3x/core/ports/mark';
import { z } from 'zod';
import { writeFileAtomically } from './atomic-file.ts';
import { readTrusted } from './guarded-files.ts';

/** Name of the file in a directory that n3x created. */
export const HOST_MARK_FILE = 'n3x-host.json';

const markSchema = z.object({ format: z.literal(1), cluster: z.string().regex(/^[0-9a-f]{32}$/), host: nameSchema });

/** This host as a member, and its view of the cluster. Undefined while it is not a member or has no state yet. */
export type MemberView = () => { readonly state: ClusterState; readonly hostId: number } | undefined;

/** Who created a directory. Undefined when it has no mark. Throws when the mark cannot be read or parsed. */
export async function readMark(directory: string): Promise<Mark | undefined> {
  const text = await readTrusted(join(directory, HOST_MARK_FILE));
  const mark = text === undefined ? undefined : markSchema.parse(JSON.parse(text));
  return mark && { cluster: mark.cluster, host: mark.host };
}

/** Marks a directory with its creator. Durable when it resolves. */
export async function writeMark(directory: string, { cluster, host }: Mark): Promise<void> {
  const text = `${JSON.stringify({ format: 1, cluster, host })}\n`;
  await writeFileAtomically(join(directory, HOST_MARK_FILE), text, 0o644);
}
