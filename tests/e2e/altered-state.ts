/** Gives a real daemon another state than its cluster has. */
import { join } from 'node:path';
import { openStore } from '@n3x/agent/store/level-store';
import { CLUSTER_KEY } from '@n3x/core/machine/state/record';
import { encodeValue, readRecord } from '@n3x/core/machine/state/record-codec';
import type { Host } from './cluster.ts';

/** Restarts a daemon. In between, its record of the cluster gets the name `altered`, with valid checksums. */
export async function restartAltered(host: Host): Promise<void> {
  await host.kill('SIGTERM');
  const store = await openStore(join(host.dataDirectory, 'db'), { onStored: () => undefined });
  const { applied: meta, records } = await store.load();
  const cluster = readRecord(CLUSTER_KEY, records.get(CLUSTER_KEY) ?? new Uint8Array());
  const changes = [[CLUSTER_KEY, encodeValue({ ...cluster, name: 'altered' })] as const];
  store.write({ token: 1, sync: true, applied: { meta, changes } });
  await store.close();
  await host.start();
}
