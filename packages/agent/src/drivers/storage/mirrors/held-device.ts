/**
 * The open device of a mirror, for whoever copies from it or into it. Other programs move the data: a frozen DRBD device
 * blocks its readers and writers beyond SIGKILL, and only n3xd can thaw it.
 */
import { type FileHandle, open, separateDisk } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { type FoundMirror, tool } from './engine.ts';

/** Maximum number of bytes that one program moves. Between two of them, the work checks its room. */
export const STEP_BYTES = 1024 ** 3;
const STEP_TIMEOUT_MS = 3_600_000;
/** The exit code of flock when a program of an earlier n3xd still has the lock. */
export const LOCKED = 75;

/** A raw file or device that nobody writes to. */
export interface RawImage {
  readonly path: string;
  readonly bytes: number;
}

/** Where a mirror is. */
export interface DevicePlace {
  readonly name: string;
  /** Its directory in the pool. */
  readonly directory: string;
  readonly exec: Exec;
  find(): Promise<FoundMirror | undefined>;
}

function notOpen(name: string): DriverFailure {
  return new DriverFailure('VolumeMissing', `the mirror ${name} is no longer open on this host`, true);
}

function* steps(bytes: number): Generator<{ readonly offset: number; readonly length: number }> {
  for (let offset = 0; offset < bytes; offset += STEP_BYTES)
    yield { offset, length: Math.min(STEP_BYTES, bytes - offset) };
}

/** While it is held, DRBD stays primary, and Ceph gives the number of the device to no other image. */
export class HeldDevice implements AsyncDisposable {
  readonly path: string;
  readonly #place: DevicePlace;
  readonly #found: FoundMirror;
  readonly #file: FileHandle;

  private constructor(place: DevicePlace, found: FoundMirror, path: string, file: FileHandle) {
    this.path = path;
    this.#place = place;
    this.#found = found;
    this.#file = file;
  }

  /** Rejects with `VolumeMissing` unless the mirror is open, and with `epoch` for that one. */
  static async hold(place: DevicePlace, epoch?: number): Promise<HeldDevice> {
    const found = await place.find();
    if (found?.device === undefined || found.epoch !== (epoch ?? found.epoch)) throw notOpen(place.name);
    separateDisk(found.device);
    const device = new HeldDevice(place, found, found.device, await open(found.device, 'r'));
    await device.check().catch(async (error: unknown) => {
      await device[Symbol.asyncDispose]();
      throw error;
    });
    return device;
  }

  /** Rejects with `VolumeMissing` if the mirror was closed or opened again. */
  async check(): Promise<void> {
    const now = await this.#place.find();
    const { epoch, client, name } = this.#found;
    if (now?.device !== this.path || now.epoch !== epoch || now.client !== client) throw notOpen(name);
  }

  async bytes(): Promise<number> {
    return Number(await tool(this.#place.exec, ['blockdev', '--getsize64', this.path]));
  }

  /** Makes all writes durable, also on the peer. */
  async sync(): Promise<void> {
    await this.#run(['sync', this.path]);
  }

  /** Makes all of it read as zeros. Neither DRBD nor Ceph sends these over the network. */
  async zero(signal?: AbortSignal): Promise<void> {
    for (const { offset, length } of steps(await this.bytes()))
      await this.#write(['fallocate', '--zero-range', `--offset=${offset}`, `--length=${length}`, this.path], signal);
  }

  /** Writes an image, apart from its zeros. */
  async take({ path, bytes }: RawImage): Promise<void> {
    for (const step of steps(bytes)) await this.#write(dd(path, this.path, step, ''));
  }

  /** Copies the first `bytes` into an empty file, whose zeros stay holes. `before` gets the size of each step. */
  async copyTo(
    { path, bytes }: RawImage,
    signal: AbortSignal,
    before: (bytes: number) => Promise<void>,
  ): Promise<void> {
    for (const step of steps(bytes)) {
      await before(step.length);
      // The cache of this host may have older data than another host has written.
      await this.#run(dd(this.path, path, step, ',direct'), signal);
    }
    await this.check();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file.close();
  }

  /** A program of an earlier n3xd may still write. It must not come after the writes of this attempt. */
  #write(argv: readonly string[], signal?: AbortSignal): Promise<void> {
    return this.#run(['flock', '--nonblock', `--conflict-exit-code=${LOCKED}`, this.#place.directory, ...argv], signal);
  }

  async #run(argv: readonly [string, ...string[]], signal?: AbortSignal): Promise<void> {
    const { exec, name } = this.#place;
    const result = await exec(argv, { env: toolEnvironment(), timeoutMs: STEP_TIMEOUT_MS, ...(signal && { signal }) });
    if (signal?.aborted) throw new DriverFailure('Cancelled', 'the copy was cancelled', true);
    if (result.code === 0) return;
    const said = result.timedOut ? 'it has not answered for an hour' : (result.spawnError ?? result.stderr.trim());
    const why = result.code === LOCKED ? 'an earlier attempt still writes to it' : said.split('\n')[0];
    const reason = result.stderr.includes('No space left on device') ? 'DiskFull' : 'MirrorFailed';
    throw new DriverFailure(reason, `the data of the mirror ${name} cannot be copied: ${why}`, true);
  }
}

function dd(
  from: string,
  to: string,
  { offset, length }: { readonly offset: number; readonly length: number },
  flags: string,
): [string, ...string[]] {
  return [
    'dd',
    ...[`if=${from}`, `skip=${offset}`, `count=${length}`, 'ibs=4M', `iflag=skip_bytes,count_bytes,fullblock${flags}`],
    ...[
      `of=${to}`,
      `seek=${offset}`,
      'obs=64K',
      'oflag=seek_bytes',
      'conv=sparse,notrunc,nocreat,fsync',
      'status=none',
    ],
  ];
}
