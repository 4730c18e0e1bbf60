/** The target's end of the stream of a copy. It turns everything that can go wrong there into a `DriverFailure`. */
import type { Duplex } from 'node:stream';
import { describeError } from '@n3x/core/base/errors';
import { WireError } from '@n3x/core/wire/wire-error';
import { DriverFailure } from '../../../base/failure.ts';
import { CopyChannel } from './copy-channel.ts';
import { decode, KIND, MAX_ANSWER_BYTES } from './range-frames.ts';

/** A host to copy volumes and snapshots from. */
export interface VolumeSource {
  /** Its name, for messages. */
  readonly name: string;
  /** Opens a stream to its volume server. Rejects when the host is unreachable. */
  open(): Promise<Duplex>;
}

/** Where a copy comes from. */
export interface LinkOptions {
  readonly source: VolumeSource;
  /** Aborts the copy. Durable parts stay. */
  readonly signal: AbortSignal;
  /** Idle time limit in ms for the source. */
  readonly idleMs?: number;
}

const STOPPING = 'this host is stopping its copies';

/** One stream from the source. */
export class CopyLink {
  /** What is copied, for messages, such as `volume v5-0`. */
  readonly what: string;
  readonly signal: AbortSignal;
  readonly #channel: CopyChannel;
  readonly #host: string;

  private constructor(what: string, { source, signal }: LinkOptions, channel: CopyChannel) {
    this.what = what;
    this.signal = signal;
    this.#channel = channel;
    this.#host = source.name;
  }

  /** Runs `work` with a new stream, and ends the stream. */
  static async use<T>(what: string, options: LinkOptions, work: (link: CopyLink) => Promise<T>): Promise<T> {
    const { source, signal, idleMs } = options;
    if (signal.aborted) throw interrupted(what, source.name, STOPPING);
    const duplex = await source.open().catch((error: unknown) => {
      throw new DriverFailure('SourceUnreachable', describeError(error), true, error);
    });
    const channel = new CopyChannel(duplex, MAX_ANSWER_BYTES, idleMs);
    const abort = (): void => channel.destroy(new Error(STOPPING));
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    const link = new CopyLink(what, options, channel);
    try {
      return await work(link);
    } catch (error) {
      if (error instanceof WireError) throw link.broken(error.message);
      throw signal.aborted ? interrupted(what, source.name, STOPPING) : error;
    } finally {
      signal.removeEventListener('abort', abort);
      channel.destroy();
    }
  }

  /** Sends a frame. If the stream is broken, {@link next} says why. */
  async send(frame: Uint8Array): Promise<void> {
    await this.#channel.send(frame).catch(() => undefined);
  }

  /** The next payload, which is valid until the next call. */
  async next(): Promise<Buffer> {
    const payload = await this.#channel.next().catch((error: unknown) => {
      throw error instanceof WireError
        ? this.broken(error.message)
        : interrupted(this.what, this.#host, describeError(error));
    });
    if (payload === undefined) throw interrupted(this.what, this.#host, 'the stream ended early');
    if (payload[0] !== KIND.refusal) return payload;
    const { message, retriable } = decode('refusal', payload);
    throw new DriverFailure('CopyRefused', `host ${this.#host} refuses to send ${this.what}: ${message}`, retriable);
  }

  /** Sends keep-alive frames while `work` runs, so that the source does not time out. */
  during<T>(work: Promise<T>): Promise<T> {
    return this.#channel.during(work);
  }

  /** Ends the stream gracefully. */
  close(): Promise<void> {
    return this.#channel.close();
  }

  /** The failure for a source that sends something wrong. */
  broken(why: string): DriverFailure {
    return new DriverFailure('CopyBroken', `the copy of ${this.what} from host ${this.#host} is invalid: ${why}`, true);
  }
}

function interrupted(what: string, host: string, why: string): DriverFailure {
  return new DriverFailure('SourceUnreachable', `the copy of ${what} from host ${host} was interrupted: ${why}`, true);
}

const MIB = 1_048_576;

/** Throws `DiskFull` unless a pool has enough free space for a copy, beside the `keptBytes` that must stay free. */
export function requirePoolSpace(
  what: string,
  pool: string,
  freeBytes: number,
  neededBytes: number,
  keptBytes = 0,
): void {
  const spareBytes = Math.max(0, freeBytes - keptBytes);
  if (spareBytes >= neededBytes) return;
  const sizes = `${Math.floor(spareBytes / MIB)} MiB free, but needs up to ${Math.ceil(neededBytes / MIB)} MiB for ${what}`;
  const kept = keptBytes === 0 ? '' : `. It keeps ${Math.ceil(keptBytes / MIB)} MiB for its volumes and its reserve`;
  throw new DriverFailure('DiskFull', `pool ${pool} of this host has ${sizes}: free some space there${kept}`, true);
}
