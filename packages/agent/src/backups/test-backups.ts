/** Samples for tests of backups. */

import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { Clients } from '../base/clients.ts';
import { exec } from '../base/exec.ts';
import { DirectoryPool } from '../drivers/storage/pools/directory-pool.ts';
import type { PooledImage } from '../drivers/storage/pools/snapshot-images.ts';
import { KeyFiles, type KeyFilesOptions } from './keys/key-files.ts';
import type { Image } from './pieces.ts';
import { Restic } from './restic.ts';
import { resticHost } from './restic-host.ts';

/** The backups of a host that tests keep in memory. It runs the real restic with a cache in `directory`, and does no jobs. */
export function testBackups(
  directory: () => string,
  keys?: Pick<KeyFilesOptions, 'state' | 'open'> & { hostId(): number },
) {
  const journal = { log: () => undefined };
  let keyFiles: KeyFiles | undefined;
  const host = () => {
    keyFiles ??= keys && new KeyFiles({ ...keys, hostId: keys.hostId(), runDir: directory(), journal });
    return { ...resticHost('n1', join(directory(), 'restic'), journal), ...(keyFiles && { keyFiles }) };
  };
  return {
    clients: new Clients(() => true),
    restic: (target: Restic['target'], signal: AbortSignal) => new Restic(target, host(), signal),
  };
}

/** The manifest of a VM with one volume. */
export function sampleManifest(sizeMib: number, name = 'db', cluster = 'elsewhere'): Manifest {
  const volumes = [{ name: 'data', sizeMib, fsType: 'ext4' as const }];
  const spec = vmSpecSchema.parse({ source: { kind: 'inline', volumes } });
  return { format: 1, name, uid: name, spec, pins: [], cluster, atMs: Date.now(), consistency: 'stopped', volumes };
}

/** Any file, as the image of a pool. */
export function pooledFile(path: string): PooledImage {
  const directory = dirname(path);
  return { directory, driver: Object.assign(new DirectoryPool(directory, exec), { open: async () => path }) };
}

/** Creates a sparse image with these writes, which must be in order. */
export async function sampleImage(
  path: string,
  sizeMib: number,
  writes: readonly { offset: number; data: Buffer }[],
): Promise<Image & { readonly path: string }> {
  await using file = await open(path, 'w');
  const bytes = sizeMib * 1_048_576;
  await file.truncate(bytes);
  for (const { offset, data } of writes) await file.write(data, 0, data.length, offset);
  const data = writes.map(({ offset, data }) => ({ offset, length: data.length }));
  return { path, pooled: pooledFile(path), bytes, data };
}
