/** A source in a separate process and a target in this one, with the real transport over loopback. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomFillSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import { exec } from '@n3x/agent/base/exec';
import { Pace } from '@n3x/agent/base/pace';
import type { VolumeSource } from '@n3x/agent/drivers/storage/copy/copy-link';
import type { Pool } from '@n3x/agent/drivers/storage/pools/pool';
import { IMAGE_FILE } from '@n3x/agent/drivers/storage/pools/pool-driver';
import { SnapshotStore } from '@n3x/agent/drivers/storage/snapshots/snapshot-store';
import { writeStamp } from '@n3x/agent/drivers/storage/volumes/stamp';
import { VolumeServer } from '@n3x/agent/drivers/storage/volumes/volume-server';
import { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import { CopyStreams } from '@n3x/agent/transport/copy-streams';
import { createIdentity } from '@n3x/agent/transport/identity';
import { Libp2pTransport } from '@n3x/agent/transport/libp2p-transport';
import { MemberStreams } from '@n3x/agent/transport/member-streams';
import { PeerNode } from '@n3x/agent/transport/node';
import type { PeerAddress } from '@n3x/core/ports/transport';

/** Bytes in a MiB. */
export const MIB = 1_048_576;
/** The volume that is copied. */
export const VOLUME = { uid: 'v1-0', name: 'data', pool: 'default', sizeMib: 1, fsType: 'ext4' } as const;
/** A journal that keeps nothing. */
export const NO_JOURNAL = { log: () => undefined, fatal: () => undefined };
const PING_PROTOCOL = '/n3x/bench-ping/1';

/** The size of a measurement in MiB: `N3X_BENCH_MIB`, or `usual`. */
export function benchMib(usual: number): number {
  return Number(process.env['N3X_BENCH_MIB'] ?? usual);
}

/** Seconds that `work` takes. */
export async function seconds(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}

/** The volumes of a pool in `path`. With `dataset`, it is on ZFS. */
export function storeIn(path: string, dataset?: string): VolumeStore {
  const pool: Pool = { name: 'default', path, ...(dataset !== undefined && { keys: { type: 'zfs', dataset } }) };
  return new VolumeStore({ pools: [pool], exec, own: async () => undefined });
}

/** Creates the volume with random data, and returns the path of its image. */
export async function fillVolume(store: VolumeStore, mib: number): Promise<string> {
  const directory = await store.directory(VOLUME);
  await mkdir(directory, { recursive: true });
  await store.driver(VOLUME.pool).create(directory, mib * MIB);
  const { uid, name, fsType } = VOLUME;
  await writeStamp(directory, { format: 1, uid, name, sizeMib: mib, fsType, epoch: 1 });
  await using file = await open(join(directory, IMAGE_FILE), 'r+');
  const bytes = Buffer.alloc(MIB);
  for (let at = 0; at < mib; at += 1) await file.write(randomFillSync(bytes));
  await file.sync();
  return join(directory, IMAGE_FILE);
}

async function side(id: number) {
  const { log } = NO_JOURNAL;
  const node = await PeerNode.start({ identity: await createIdentity(), listen: ['/ip4/127.0.0.1/tcp/0'], log });
  const transport = new Libp2pTransport({
    node,
    clusterId: '0'.repeat(32),
    hostId: id,
    log,
    onMessage: () => undefined,
    onPeer: () => undefined,
  });
  await transport.start();
  const self: PeerAddress = { id, peerId: node.peerId, addresses: node.addresses() };
  return { self, node, transport, log, place: null, maxStreams: 8 };
}

/** The source. Serves its pool and answers pings. */
async function serve(pool: string, dataset?: string): Promise<void> {
  const here = await side(1);
  const store = storeIn(pool, dataset);
  const server = new VolumeServer({
    store,
    snapshots: new SnapshotStore(store),
    pace: new Pace(0),
    journal: NO_JOURNAL,
    mayServe: () => ({ ok: true, volume: VOLUME }),
    maySendSnapshot: () => undefined,
  });
  await new CopyStreams({ ...here, onStream: (duplex) => void server.serve(duplex, 2) }).start();
  const echo = (duplex: Duplex): void => void duplex.on('error', () => undefined).pipe(duplex);
  await new MemberStreams({ ...here, protocol: PING_PROTOCOL, onStream: echo }).start();
  process.on('disconnect', () => process.exit());
  process.on('message', (peer: PeerAddress) => here.transport.setPeers([peer]));
  process.send?.(here.self);
}

/** The target's view of a running source. */
export interface CopyPair extends AsyncDisposable {
  readonly child: ChildProcess;
  readonly source: VolumeSource;
  /** Opens a stream that echoes, on the connection that heartbeats would use. */
  openEcho(): Promise<Duplex>;
}

/** Starts a source for the pool in `path`. */
export async function copyPair(path: string, dataset?: string): Promise<CopyPair> {
  const child = fork(import.meta.filename, dataset === undefined ? [path] : [path, dataset]);
  const [peer] = (await once(child, 'message')) as [PeerAddress];
  const here = { ...(await side(2)), onStream: (duplex: Duplex) => duplex.destroy() };
  here.transport.setPeers([peer]);
  child.send(here.self);
  while (here.transport.stats().links.get(1)?.connected !== true) await setTimeout(5);
  const streams = new CopyStreams(here);
  return {
    child,
    source: { name: 'source', open: () => streams.open(1) },
    openEcho: () => new MemberStreams({ ...here, protocol: PING_PROTOCOL }).open(1),
    async [Symbol.asyncDispose]() {
      await here.transport.stop();
      await here.node.stop();
      child.disconnect();
    },
  };
}

if (process.argv[1] === import.meta.filename && process.argv[2] !== undefined)
  await serve(process.argv[2], process.argv[3]);
