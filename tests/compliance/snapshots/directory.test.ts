/** The drivers of n3xd keep the contracts of the volume port and the snapshot port, in directories on real disks. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { Pace } from '@n3x/agent/base/pace';
import type { Guests, RunningGuest } from '@n3x/agent/drivers/guests/running-guests';
import { diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { SnapshotDriver } from '@n3x/agent/drivers/storage/snapshots/snapshot-driver';
import { VolumeDriver } from '@n3x/agent/drivers/storage/volume-driver';
import { VolumeServer } from '@n3x/agent/drivers/storage/volumes/volume-server';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import type { SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';
import t, { type Test } from 'tap';
import { loopDisk } from '../pools/loop-disk.ts';
import { snapshotCompliance } from './snapshot-suite.ts';
import { type PoolHost, type PoolHosts, type Reported, volumeOf } from './subject.ts';
import { volumeCompliance } from './volume-suite.ts';

const BLOCK = 4_096;
/** Bytes of an image that count as its content. Growth adds only zeros after them. */
const CONTENT_BYTES = volumeOf('').sizeMib * 1_048_576;
const journal = { log: () => undefined, fatal: () => undefined };

/** The drivers of one host. It copies from `other` through a stream in memory. */
class RealHost implements PoolHost {
  readonly id: number;
  readonly reported: Reported = { volumes: [], copies: [], snapshots: [] };
  isReachable = true;
  other: RealHost | undefined;
  readonly copies: boolean;
  #guest: RunningGuest | undefined;
  readonly #path: string;
  readonly #waiting = new Map<number, (outcome: VolumeOutcome) => void>();
  #tokens = 0;
  #daemon: { volumes: VolumeDriver; snapshots: SnapshotDriver; server: VolumeServer };

  constructor(id: number, path: string, copies: boolean) {
    this.copies = copies;
    this.id = id;
    this.#path = path;
    this.#daemon = this.#start();
  }

  #start() {
    const onDone = (token: number, outcome: VolumeOutcome) => this.#waiting.get(token)?.(outcome);
    const volumes = new VolumeDriver({
      pools: [{ name: 'default', path: this.#path }],
      hostName: `n${this.id}`,
      journal,
      onDone,
      own: async () => undefined,
      onObserved: (found) => Object.assign(this.reported, found),
      source: (id) => ({ name: `n${id}`, open: () => this.#open() }),
    });
    const guests: Guests = { hold: (_, work) => work(this.#guest) };
    const snapshots = new SnapshotDriver({
      volumes: volumes.store,
      snapshots: volumes.snapshots,
      guests,
      journal,
      onDone,
      fetch: (action, signal) => volumes.fetch(action, signal),
      onObserved: (snapshots) => Object.assign(this.reported, { snapshots }),
    });
    const server = new VolumeServer({
      store: volumes.store,
      snapshots: volumes.snapshots,
      pace: new Pace(0),
      journal,
      mayServe: (_reader, { uid }) => ({ ok: true, volume: volumeOf(uid) }),
      maySendSnapshot: () => undefined,
    });
    return { volumes, snapshots, server };
  }

  async #open() {
    if (this.other?.isReachable !== true) throw new Error('it is away');
    const [near, far] = duplexPair();
    // Like a socket, one end learns that the other has closed.
    near.on('close', () => far.destroy());
    void this.other.#daemon.server.serve(far, this.id);
    return near;
  }

  #act(perform: (token: number) => void): Promise<VolumeOutcome> {
    return new Promise((resolve) => {
      this.#waiting.set(++this.#tokens, resolve);
      perform(this.#tokens);
    });
  }

  volume(action: VolumeAction): Promise<VolumeOutcome> {
    return this.#act((token) => this.#daemon.volumes.perform(token, action));
  }

  snapshot(action: SnapshotAction): Promise<VolumeOutcome> {
    return this.#act((token) => this.#daemon.snapshots.perform(token, action));
  }

  async write(volume: HostVolume, epoch: number): Promise<void> {
    const { volumes } = this.#daemon;
    await volumes.store.stamp({ ...volume, writer: 0 }, epoch);
    {
      await using image = await open((await volumes.store.find(volume))?.image ?? '', 'r+');
      // Some blocks are written again, and some for the first time.
      for (const block of [3, 500 + this.#tokens]) await image.write(randomBytes(BLOCK), 0, BLOCK, block * BLOCK);
    }
    await volumes.observe();
  }

  async run(volumes: readonly HostVolume[]) {
    const found = await Promise.all(volumes.map((volume) => this.#daemon.volumes.store.find(volume)));
    const guest = await diskGuest(found.map((volume) => volume?.image ?? ''));
    this.#guest = guest;
    let writes = 0;
    return {
      write: async () => {
        for (const drive of volumes.keys()) await guest.write(drive, 600 * BLOCK, BLOCK, ++writes);
      },
      end: () => {
        this.#guest = undefined;
        return guest.end();
      },
    };
  }

  async content(volume: HostVolume): Promise<string | undefined> {
    const found = await this.#daemon.volumes.store.find(volume);
    if (found === undefined) return undefined;
    const bytes = await readFile(found.image);
    return createHash('sha256').update(bytes.subarray(0, CONTENT_BYTES)).digest('hex');
  }

  async restart(): Promise<void> {
    await this.close();
    Object.assign(this.reported, { volumes: [], copies: [], snapshots: [] });
    this.#daemon = this.#start();
    await Promise.all([this.#daemon.volumes.observe(), this.#daemon.snapshots.observe()]);
  }

  async close(): Promise<void> {
    const { volumes, snapshots, server } = this.#daemon;
    server.close();
    await Promise.all([snapshots.close(), volumes.close()]);
  }
}

async function hostsOn(t: Test, disk: string, copies: boolean): Promise<PoolHosts> {
  const root = await mkdtemp(join(disk, 'hosts-'));
  const a = new RealHost(1, join(root, 'n1'), copies);
  const b = new RealHost(2, join(root, 'n2'), copies);
  a.other = b;
  b.other = a;
  t.teardown(async () => {
    await Promise.all([a.close(), b.close()]);
    await rm(root, { recursive: true });
  });
  return [a, b];
}

t.setTimeout(10 * 60_000);

// XFS stands for pools with reflinks, and ext4 for pools that can only copy.
for (const type of ['xfs', 'ext4'] as const) {
  await t.test(`pools on ${type}`, async (t) => {
    t.setTimeout(5 * 60_000);
    const disk = await loopDisk(type);
    t.teardown(() => disk.remove());
    await volumeCompliance(t, (t) => hostsOn(t, disk.path, type === 'ext4'));
    await snapshotCompliance(t, (t) => hostsOn(t, disk.path, type === 'ext4'));
  });
}
