/** The workers of a host. */
import { assert } from '../base/assert.ts';
import { BackupWorker } from '../host/backups/worker.ts';
import { ChannelWorker } from '../host/channels/worker.ts';
import { ImageWorker } from '../host/images/worker.ts';
import { MirrorWorker } from '../host/mirrors/worker.ts';
import { NetbootWorker } from '../host/netboot/worker.ts';
import { NetworkWorker } from '../host/networks/worker.ts';
import { SecretWorker } from '../host/secrets/worker.ts';
import { ShapingWorker } from '../host/shaping/worker.ts';
import { SnapshotWorker } from '../host/snapshots/worker.ts';
import { StandbyWorker } from '../host/standby/worker.ts';
import { SystemWorker } from '../host/system/worker.ts';
import { VmWorker } from '../host/vm/worker.ts';
import { VolumeWorker } from '../host/volumes/worker.ts';
import type { FindWorker, WholeTurn, Worker, WorkerHost } from '../host/worker.ts';

/** What the loop needs of a worker. */
export type AnyWorker = Pick<Worker<never, never, WholeTurn>, 'handle' | 'stateChanged' | 'tick' | 'run'>;

/** They run in this order. VMs come last, because they wait for what the others have found in the same turn. */
const WORKERS: readonly (new (host: WorkerHost, find: FindWorker) => AnyWorker)[] = [
  VolumeWorker,
  SnapshotWorker,
  ImageWorker,
  BackupWorker,
  StandbyWorker,
  MirrorWorker,
  SystemWorker,
  NetbootWorker,
  NetworkWorker,
  ShapingWorker,
  ChannelWorker,
  SecretWorker,
  VmWorker,
];

/** Creates all workers of a host. */
export function createWorkers(host: WorkerHost): { readonly all: readonly AnyWorker[]; readonly find: FindWorker } {
  const all: AnyWorker[] = [];
  const find: FindWorker = (kind) => {
    for (const worker of all) if (worker instanceof kind) return worker;
    assert(false, `${kind.name} comes earlier in the list of workers`);
  };
  for (const Kind of WORKERS) all.push(new Kind(host, find));
  return { all, find };
}
