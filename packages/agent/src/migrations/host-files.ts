/**
 * Repairs the files that earlier releases have left outside the data directory. Every step runs at each start, in the
 * background, because a pool may hang or be mounted later. So a step may be repeated, and nothing waits for it.
 */
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { rm } from '../base/disk.ts';
import { namesIn } from '../base/files.ts';
import type { MemberView } from '../base/mark.ts';
import { type Layout, makeVmFilesPrivate } from '../drivers/microvm/layout.ts';

/** Where a host has files. */
export interface HostFiles {
  /** The directories of its VMs. */
  readonly layout: Layout;
  /** The directories of its pools. */
  readonly pools: readonly string[];
  readonly member: MemberView;
}

/** The images and console logs of VMs were readable for every user of the host. */
async function closeVmFiles({ layout }: HostFiles): Promise<void> {
  for (const name of await layout.names()) {
    if ((await layout.claim(name)).kind === 'managed') await makeVmFilesPrivate(layout, name);
  }
}

/** Backups were staged in the pools, at first in one folder for all targets. Pools may be shared with other hosts. */
async function removeBackupStages({ pools, member }: HostFiles): Promise<void> {
  const view = member();
  const cluster = view?.state.cluster;
  if (view === undefined || cluster === undefined) return;
  const clusterIds = [cluster.id, ...(cluster.recoveries ?? []).map(({ fromClusterId }) => fromClusterId)];
  const isStage = (name: string) => clusterIds.some((id) => `${name}-`.startsWith(`.backup-${id}-${view.hostId}-`));
  const sweep = async (pool: string): Promise<void> => {
    for (const name of (await namesIn(pool)).filter(isStage))
      await rm(join(pool, name), { recursive: true, force: true });
  };
  await Promise.all(pools.map(sweep));
}

/** Oldest first. */
const MIGRATIONS: Readonly<Record<string, (files: HostFiles) => Promise<void>>> = { closeVmFiles, removeBackupStages };

/** Runs all steps, and logs those that fail. Never rejects. */
export async function migrateHostFiles(files: HostFiles, journal: Pick<JournalPort, 'log'>): Promise<void> {
  for (const [step, run] of Object.entries(MIGRATIONS)) {
    await run(files).catch((error: unknown) =>
      journal.log('warn', 'files.notMigrated', { step, error: describeError(error) }),
    );
  }
}
