/** For tests: a host with volumes and a host that copies them, as real peers on loopback. */
import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Duplex, duplexPair } from 'node:stream';
import type { ServedVolume } from '@n3x/core/host/volumes/serving';
import type { HostVolume } from '@n3x/core/model/volume/volume';
import { exec } from '../../../base/exec.ts';
import { Pace } from '../../../base/pace.ts';
import { RANGES_PROTOCOL } from '../../../transport/copy-streams.ts';
import { MemberStreams } from '../../../transport/member-streams.ts';
import { introduce, type LoopbackMember, loopbackMember, stopAll, until } from '../../../transport/test-loopback.ts';
import { CHUNK_BYTES } from '../copy/copy-store.ts';
import type { Received } from '../copy/range-receiver.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';
import { writeStamp } from './stamp.ts';
import { type CopyOptions, copyVolume } from './volume-copy.ts';
import { VolumeServer, type VolumeServerOptions } from './volume-server.ts';
import { VolumeStore } from './volume-store.ts';

/** The volume that tests copy. */
export const VOLUME: HostVolume = { uid: 'v5-0', name: 'data', pool: 'default', sizeMib: 4, fsType: 'ext4' };
/** Raft index of the move behind the copy. */
export const MOVE = 40;

/** Writes a volume's image. `chunks`: a text that fills the chunk, or undefined for zeros. */
export async function putVolume(
  store: VolumeStore,
  chunks: readonly (string | undefined)[],
  epoch = 7,
  volume: HostVolume = VOLUME,
): Promise<void> {
  const directory = await store.directory(volume);
  await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  await mkdir(directory, { recursive: true });
  await using file = await open(join(directory, IMAGE_FILE), 'w');
  await file.truncate(chunks.length * CHUNK_BYTES);
  for (const [index, text] of chunks.entries()) {
    if (text !== undefined) await file.write(Buffer.alloc(CHUNK_BYTES, text), 0, CHUNK_BYTES, index * CHUNK_BYTES);
  }
  const { uid, name, sizeMib, fsType } = volume;
  await writeStamp(directory, { format: 1, uid, name, sizeMib, fsType, epoch });
}

/** SHA-256 of a file. */
export async function digestOfFile(path: string): Promise<string> {
  return createHash('sha256')
    .update(await readFile(path))
    .digest('hex');
}

/** Manipulates data from the source: returns it, changes it, or cuts the stream by returning undefined. */
export type Tamper = (piece: Buffer, bytesBefore: number) => Buffer | undefined;

/** Two hosts with a volume to copy. */
export class Copying {
  readonly directory: string;
  readonly pace = new Pace(0);
  readonly source: VolumeStore;
  readonly target: VolumeStore;
  readonly lines: string[] = [];
  readonly near: LoopbackMember;
  readonly far: LoopbackMember;
  readonly server: VolumeServer;
  readonly streams: MemberStreams;
  readonly #served: MemberStreams;
  mayServe: VolumeServerOptions['mayServe'] = (): ServedVolume => ({ ok: true, volume: VOLUME });

  private constructor(
    directory: string,
    near: LoopbackMember,
    far: LoopbackMember,
    options: Partial<VolumeServerOptions>,
  ) {
    this.directory = directory;
    this.near = near;
    this.far = far;
    this.source = this.store('source');
    this.target = this.store('target');
    const log = (_level: string, event: string, fields?: object): void => {
      this.lines.push(`${event} ${JSON.stringify(fields)}`);
    };
    this.server = new VolumeServer({
      store: this.source,
      pace: this.pace,
      journal: { log, fatal: () => undefined },
      mayServe: (readerId, request) => this.mayServe(readerId, request),
      snapshots: { partOrView: async () => undefined },
      maySendSnapshot: () => 'it has no snapshots',
      ...options,
    });
    const base = { protocol: RANGES_PROTOCOL, maxStreams: 8, log };
    this.streams = new MemberStreams({
      ...base,
      node: near.node,
      transport: near.transport,
      onStream: (duplex) => duplex.destroy(),
    });
    this.#served = new MemberStreams({
      ...base,
      node: far.node,
      transport: far.transport,
      onStream: (duplex, from) => void this.server.serve(duplex, from),
    });
  }

  /** A source, host 1, and a target, host 2. */
  static async create(
    t: { teardown(end: () => Promise<void>): unknown },
    options: Partial<VolumeServerOptions> = {},
  ): Promise<Copying> {
    const directory = await mkdtemp(join(tmpdir(), 'n3x-copy-'));
    const far = await loopbackMember(1);
    const near = await loopbackMember(2);
    const copying = new Copying(directory, near, far, options);
    t.teardown(async () => {
      copying.server.close();
      await stopAll(near, far);
      await rm(directory, { recursive: true, force: true, maxRetries: 5 });
    });
    introduce(near, far);
    await copying.#served.start();
    await until('connected', () => near.connected.get(1) === true && far.connected.get(2) === true);
    return copying;
  }

  store(name: string): VolumeStore {
    const pools = [{ name: 'default', path: join(this.directory, name) }];
    return new VolumeStore({ pools, exec, own: async () => undefined });
  }

  /** Path of an image on the target. */
  image(directory: string): string {
    return join(this.directory, 'target', directory, IMAGE_FILE);
  }

  /** Copies to the target. */
  copy(options: Partial<CopyOptions> = {}, tamper: Tamper = (piece) => piece): Promise<Received | undefined> {
    return copyVolume({
      store: this.target,
      volume: VOLUME,
      move: MOVE,
      signal: new AbortController().signal,
      source: { name: 'n1', open: async () => tampered(await this.streams.open(1), tamper) },
      onDurable: () => undefined,
      ...options,
    });
  }
}

/** Wraps a stream to manipulate its incoming data. */
function tampered(duplex: Duplex, tamper: Tamper): Duplex {
  const [near, far] = duplexPair();
  let bytes = 0;
  far.on('error', () => undefined);
  duplex.on('error', (error) => near.destroy(error));
  near.on('close', () => {
    if (!duplex.readableEnded) duplex.destroy();
  });
  far.pipe(duplex);
  duplex.on('data', (piece: Buffer) => {
    const given = tamper(piece, bytes);
    bytes += piece.length;
    if (given === undefined) {
      near.destroy(new Error('the connection was cut'));
      return;
    }
    if (far.write(given)) return;
    duplex.pause();
    far.once('drain', () => duplex.resume());
  });
  duplex.on('end', () => far.end());
  return near;
}
