/**
 * Holds the device of a mirror open while data is copied from it or into it. Other programs move the data, never n3xd
 * itself: a frozen DRBD device blocks its readers and writers beyond SIGKILL, and only n3xd can thaw it.
 */
import { type FileHandle, open, registerDisk } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { type FoundMirror, runMirrorTool } from './engine.ts';

/** Maximum number of bytes that one program moves. The caller can check the free space between two steps. */
export const STEP_BYTES = 1024 ** 3;
const STEP_TIMEOUT_MS = 3_600_000;
/**
 * The exit code that flock is told to use when the lock is taken, as it is while a program of an earlier n3xd still
 * runs.
 */
export const LOCKED = 75;

/** A raw file or device that nobody writes to. */
export interface RawImage {
  readonly path: string;
  readonly bytes: number;
}

/** A mirror's name and directory, and the means to inspect it. */
export interface MirrorLocation {
  readonly name: string;
  /** Its directory in the pool. */
  readonly directory: string;
  readonly exec: Exec;
  /** Reads the mirror's current state. */
  find(): Promise<FoundMirror | undefined>;
}

function notOpen(name: string): DriverFailure {
  return new DriverFailure('VolumeMissing', `the mirror ${name} is no longer open on this host`, true);
}

function* steps(bytes: number): Generator<{ readonly offset: number; readonly length: number }> {
  for (let offset = 0; offset < bytes; offset += STEP_BYTES)
    yield { offset, length: Math.min(STEP_BYTES, bytes - offset) };
}

/**
 * The open device of a mirror. While it is open, DRBD stays primary, and Ceph gives the device's number to no other
 * image.
 */
export class HeldDevice implements AsyncDisposable {
  readonly path: string;
  readonly #location: MirrorLocation;
  readonly #stateAtOpen: FoundMirror;
  readonly #file: FileHandle;

  private constructor(place: MirrorLocation, found: FoundMirror, path: string, file: FileHandle) {
    this.path = path;
    this.#location = place;
    this.#stateAtOpen = found;
    this.#file = file;
  }

  /**
   * Opens the mirror's device. Rejects with `VolumeMissing` unless the mirror is open on this host. With `epoch`, it
   * must be open for that epoch.
   */
  static async hold(place: MirrorLocation, epoch?: number): Promise<HeldDevice> {
    const found = await place.find();
    if (found?.device === undefined || found.epoch !== (epoch ?? found.epoch)) throw notOpen(place.name);
    // The device may hang, so it is registered as a disk with its own limit of calls.
    registerDisk(found.device);
    const device = new HeldDevice(place, found, found.device, await open(found.device, 'r'));
    await device.check().catch(async (error: unknown) => {
      await device[Symbol.asyncDispose]();
      throw error;
    });
    return device;
  }

  /** Rejects with `VolumeMissing` if the mirror was closed or opened again. */
  async check(): Promise<void> {
    const now = await this.#location.find();
    const { epoch, client, name } = this.#stateAtOpen;
    if (now?.device !== this.path || now.epoch !== epoch || now.client !== client) throw notOpen(name);
  }

  async bytes(): Promise<number> {
    return Number(await runMirrorTool(this.#location.exec, ['blockdev', '--getsize64', this.path]));
  }

  /** Makes all writes durable, also on the peer. */
  async sync(): Promise<void> {
    await this.#run(['sync', this.path]);
  }

  /** Makes the whole device read as zeros. Neither DRBD nor Ceph sends the zeros over the network. */
  async zero(signal?: AbortSignal): Promise<void> {
    for (const { offset, length } of steps(await this.bytes()))
      await this.#write(['fallocate', '--zero-range', `--offset=${offset}`, `--length=${length}`, this.path], signal);
  }

  /** Writes an image to the device, and skips its zeros. */
  async take({ path, bytes }: RawImage): Promise<void> {
    for (const step of steps(bytes)) await this.#write(dd(path, this.path, step, ''));
  }

  /**
   * Copies the first `bytes` of the device into the empty file `path`, in which zeros stay holes. `beforeStep` is called
   * with the size of each step.
   */
  async copyTo(
    { path, bytes }: RawImage,
    signal: AbortSignal,
    beforeStep: (bytes: number) => Promise<void>,
  ): Promise<void> {
    for (const step of steps(bytes)) {
      await beforeStep(step.length);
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
    return this.#run(
      ['flock', '--nonblock', `--conflict-exit-code=${LOCKED}`, this.#location.directory, ...argv],
      signal,
    );
  }

  async #run(argv: readonly [string, ...string[]], signal?: AbortSignal): Promise<void> {
    const { exec, name } = this.#location;
    const result = await exec(argv, { env: toolEnvironment(), timeoutMs: STEP_TIMEOUT_MS, ...(signal && { signal }) });
    if (signal?.aborted) throw new DriverFailure('Cancelled', 'the copy was cancelled', true);
    if (result.code === 0) return;
    const detail = result.timedOut ? 'it has not answered for an hour' : (result.spawnError ?? result.stderr.trim());
    const why = result.code === LOCKED ? 'an earlier attempt still writes to it' : detail.split('\n')[0];
    const reason = result.stderr.includes('No space left on device') ? 'DiskFull' : 'MirrorFailed';
    throw new DriverFailure(reason, `the data of the mirror ${name} cannot be copied: ${why}`, true);
  }
}

/** Returns the dd command that copies a range, skips zeros, and syncs. `extraInputFlags` is appended to its input flags. */
function dd(
  from: string,
  to: string,
  { offset, length }: { readonly offset: number; readonly length: number },
  extraInputFlags: string,
): [string, ...string[]] {
  return [
    'dd',
    ...[
      `if=${from}`,
      `skip=${offset}`,
      `count=${length}`,
      'ibs=4M',
      `iflag=skip_bytes,count_bytes,fullblock${extraInputFlags}`,
    ],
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
