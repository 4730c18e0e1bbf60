/**
 * Holds the device of a mirror open while data is copied from it or into it. Other programs move the data, never n3xd
 * itself: a frozen DRBD device blocks its readers and writers beyond SIGKILL, and only n3xd can thaw it.
 */
import { type FileHandle, open, separateDisk } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { type FoundMirror, tool } from './engine.ts';

/** Maximum number of bytes that one program moves. The caller can check the free space between two steps. */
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

  /**
   * Opens the mirror's device. Rejects with `VolumeMissing` unless the mirror is open on this host, and for `epoch` if
   * that is given.
   */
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

  /** Writes an image to the device, and skips its zeros. */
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
      // Read with direct I/O, because this host's cache may predate the writes of another host.
      await this.#run(dd(this.path, path, step, ',direct'), signal);
    }
    await this.check();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file.close();
  }

  /**
   * Runs a writing program under a lock. A program of an earlier n3xd may still be running, and its writes must not
   * land after those of this attempt.
   */
  #write(argv: readonly string[], signal?: AbortSignal): Promise<void> {
    return this.#run(['flock', '--nonblock', `--conflict-exit-code=${LOCKED}`, this.#place.directory, ...argv], signal);
  }

  async #run(argv: readonly [string, ...string[]], signal?: AbortSignal): Promise<void> {
    const { exec, name } = this.#place;
    const result = await exec(argv, { env: toolEnvironment(), timeoutMs: STEP_TIMEOUT_MS, ...(signal && { signal }) });
    if (signal?.aborted) throw new DriverFailure('Cancelled', 'the copy was cancelled', true);
    if (result.code === 0) return;
    const detail = result.timedOut ? 'it has not answered for an hour' : (result.spawnError ?? result.stderr.trim());
    const why = result.code === LOCKED ? 'an earlier attempt still writes to it' : detail.split('\n')[0];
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
