/** Reads and writes `built.json`, in a VM's state directory. It records what the VM's runner was built from. */
import { type Built, builtSchema } from '@n3x/core/model/vm/built';
import { z } from 'zod';
import type { Layout } from './layout.ts';
import { releaseOf } from './runner.ts';

const FILE = 'built.json';

const fileSchema = z.strictObject({ built: builtSchema, rebuilds: z.int().min(0) });
type BuiltFile = z.infer<typeof fileSchema>;

/** The record of the last build. Undefined when it is missing, as for builds before this file existed. */
export async function readBuilt(layout: Layout, name: string): Promise<BuiltFile | undefined> {
  const text = await layout.readFile(name, FILE);
  if (text === undefined) return undefined;
  try {
    const file = fileSchema.parse(JSON.parse(text));
    // Earlier versions did not record NixOS's `system.stateVersion`. A guest that sets none has the release of its
    // system.
    const stateVersion = file.built.stateVersion ?? (await releaseOf(file.built.runner));
    return stateVersion === undefined ? file : { ...file, built: { ...file.built, stateVersion } };
  } catch {
    // A later n3xd may write more fields. Then treat the build as unknown, as if the file were missing.
    return undefined;
  }
}

/** Records the sources of the runner, and how often the same source had been rebuilt. */
export async function writeBuilt(layout: Layout, name: string, built: Built, rebuilds: number): Promise<void> {
  await layout.writeFile(name, FILE, `${JSON.stringify({ built, rebuilds })}\n`);
}
