/** Two real peers on loopback that copy by ranges, each with a pool in a given directory. */
import { mkdir, mkdtemp, open, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { exec } from '@n3x/agent/base/exec';
import { exists } from '@n3x/agent/base/files';
import { Pace } from '@n3x/agent/base/pace';
import type { VolumeSource } from '@n3x/agent/drivers/storage/copy/copy-link';
import { IMAGE_FILE, type PoolDriver } from '@n3x/agent/drivers/storage/pools/pool-driver';
import type { PooledImage, SnapshotImages } from '@n3x/agent/drivers/storage/pools/snapshot-images';
import { fetchSnapshot, findBase } from '@n3x/agent/drivers/storage/snapshots/snapshot-fetch';
import { writeStamp } from '@n3x/agent/drivers/storage/volumes/stamp';
import { copyVolume } from '@n3x/agent/drivers/storage/volumes/volume-copy';
import { VolumeServer } from '@n3x/agent/drivers/storage/volumes/volume-server';
import { VolumeStore } from '@n3x/agent/drivers/storage/volumes/volume-store';
import { CopyStreams } from '@n3x/agent/transport/copy-streams';
import { introduce, loopbackMember, stopAll, until } from '@n3x/agent/transport/test-loopback';
import type { PartRef } from '@n3x/core/ports/snapshots';

/** The volume that is copied. */
export const VOLUME = { uid: 'v5-0', name: 'data', pool: 'default', sizeMib: 4, fsType: 'ext4' } as const;

/** A pool with the volume, and with snapshots of it as bare directories. */
export class CopyPool implements SnapshotImages {
  readonly path: string;
  readonly store: VolumeStore;
  readonly driver: PoolDriver;
  /** The progress that fetches have noted. */
  readonly progressed: number[] = [];

  constructor(path: string) {
    this.path = path;
    this.store = new VolumeStore({ pools: [{ name: 'default', path }], exec, own: async () => undefined });
    this.driver = this.store.driver('default');
  }

  /** The image of the volume, of its copy, or of a snapshot. */
  image(name: string = VOLUME.uid): string {
    return join(this.path, name, IMAGE_FILE);
  }

  /** Deletes everything. */
  async empty(): Promise<void> {
    await rm(this.path, { recursive: true });
    await mkdir(this.path);
  }

  /** Creates the volume, as zeros. */
  async create(bytes: number): Promise<void> {
    const directory = join(this.path, VOLUME.uid);
    await mkdir(directory);
    await this.driver.create(directory, bytes);
    const { uid, name, sizeMib, fsType } = VOLUME;
    await writeStamp(directory, { format: 1, uid, name, sizeMib, fsType, epoch: 7 });
  }

  async write(offset: number, bytes: Uint8Array, name?: string): Promise<void> {
    await using file = await open(this.image(name), 'r+');
    await file.write(bytes, 0, bytes.length, offset);
  }

  async take(id: string): Promise<void> {
    await mkdir(join(this.path, id));
    await this.driver.snapshot([{ from: join(this.path, VOLUME.uid), to: join(this.path, id) }]);
  }

  async part({ snapshot }: PartRef): Promise<PooledImage | undefined> {
    const directory = join(this.path, snapshot);
    return (await exists(directory)) ? { directory, driver: this.driver } : undefined;
  }

  partOrView(ref: PartRef): Promise<PooledImage | undefined> {
    return this.part(ref);
  }

  viewedVolume(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  async receive(id: string): Promise<PooledImage[] | undefined> {
    if (await exists(join(this.path, id))) return undefined;
    const directory = join(this.path, `${id}.part`);
    await mkdir(directory, { recursive: true });
    return [{ directory, driver: this.driver }];
  }

  async progress(_id: string, copiedBytes: number): Promise<void> {
    this.progressed.push(copiedBytes);
  }

  async finish(id: string): Promise<void> {
    await this.driver.seal(join(this.path, `${id}.part`));
    await rename(join(this.path, `${id}.part`), join(this.path, id));
  }
}

/** How one attempt differs from the usual. */
export interface Attempt {
  readonly base?: string | undefined;
  /** Cuts the stream once so many bytes have come. */
  readonly cutAfter?: number;
  readonly isForMove?: boolean;
  readonly reserveMib?: number;
  readonly promisedMib?: number;
  readonly signal?: AbortSignal;
  readonly idleMs?: number;
}

/** A source and a target. */
export class CopyHosts {
  readonly source: CopyPool;
  readonly target: CopyPool;
  readonly pace = new Pace(0);
  readonly server: VolumeServer;
  readonly lines: { readonly event: string; readonly fields: object }[] = [];
  /** Why the source refuses, if it does. */
  refusal: () => string | undefined = () => undefined;
  readonly #journal = {
    log: (_level: string, event: string, fields: object) => void this.lines.push({ event, fields }),
    fatal: () => undefined,
  };
  #streams: CopyStreams | undefined;

  private constructor(source: CopyPool, target: CopyPool, idleMs: number) {
    this.source = source;
    this.target = target;
    this.server = new VolumeServer({
      store: source.store,
      snapshots: source,
      pace: this.pace,
      journal: this.#journal,
      allowedMs: 0,
      idleMs,
      maySendSnapshot: () => this.refusal(),
      mayServe: () => {
        const message = this.refusal();
        return message === undefined ? { ok: true, volume: VOLUME } : { ok: false, message };
      },
    });
  }

  /** Starts both, with pools in new folders of `from` and `to`. */
  static async start(
    t: { teardown(end: () => Promise<void>): unknown },
    from: string,
    to: string,
    idleMs = 60_000,
  ): Promise<CopyHosts> {
    const poolIn = async (path: string) => new CopyPool(await mkdtemp(join(path, 'n3x-pool-')));
    const hosts = new CopyHosts(await poolIn(from), await poolIn(to), idleMs);
    const far = await loopbackMember(1);
    const near = await loopbackMember(2);
    t.teardown(async () => {
      hosts.server.close();
      await stopAll(near, far);
      for (const { path } of [hosts.source, hosts.target]) await rm(path, { recursive: true });
    });
    const options = { place: null, log: () => undefined, onStream: hosts.server.serve.bind(hosts.server) };
    await new CopyStreams({ ...far, ...options }).start();
    hosts.#streams = new CopyStreams({ ...near, ...options });
    introduce(near, far);
    await until('connected', () => near.connected.get(1) === true && far.connected.get(2) === true);
    return hosts;
  }

  /** Fetches a snapshot, and returns what the target logs about it. */
  async fetch(id: string, attempt: Attempt = {}): Promise<object | undefined> {
    const base = attempt.base === undefined ? {} : { base: { snapshot: attempt.base, uid: VOLUME.uid } };
    this.lines.length = 0;
    await fetchSnapshot({
      ...this.#link(attempt),
      images: this.target,
      journal: this.#journal,
      pools: [{ name: 'default', path: this.target.path, reserveMib: attempt.reserveMib ?? 0 }],
      action: { id, volumes: [{ ...VOLUME, ...base, promisedMib: attempt.promisedMib ?? 0 }] },
      isForMove: attempt.isForMove === true,
    });
    return this.lines.find(({ event }) => event === 'copy.received')?.fields;
  }

  /** Copies the volume. */
  async copy(attempt: Attempt = {}): Promise<object | undefined> {
    const ref = attempt.base === undefined ? undefined : { snapshot: attempt.base, uid: VOLUME.uid };
    const base = await findBase(this.target, ref);
    return await copyVolume({ ...this.#link(attempt), store: this.target.store, volume: VOLUME, move: 40, base });
  }

  /** Whether an image of the target has the bytes of one of the source. */
  async isSame(name: string, copied = name): Promise<boolean> {
    return (await readFile(this.source.image(name))).equals(await readFile(this.target.image(copied)));
  }

  #link({ cutAfter = Infinity, signal = new AbortController().signal, idleMs = 60_000 }: Attempt) {
    const open: VolumeSource['open'] = async () => {
      if (this.#streams === undefined) throw new Error('not started');
      // The reader of a cut stream still counts for a moment.
      await until('the source has room', () => this.server.readers < 2);
      const opened = await this.#streams.open(1);
      return cutting(opened, cutAfter);
    };
    return { source: { name: 'n1', open }, signal, idleMs, onDurable: () => undefined };
  }
}

function cutting(duplex: Duplex, bytes: number): Duplex {
  let left = bytes;
  return duplex.on('data', (piece: Uint8Array) => {
    left -= piece.length;
    if (left < 0) duplex.destroy(new Error('the connection was cut'));
  });
}
