/**
 * The control messages ("words") between the two daemons of a live migration, in their order:
 *
 *     target   ready      its QEMU waits, with these CPU features and this hash of the guest's Nix store disk
 *     source   compare    QEMU records all writes from now on, so the `based` volumes may be brought up to date
 *     target   compared
 *     source   track      the disks have caught up and are checked, so the target may record what arrives from now on
 *     target   tracking
 *     source   memory     with the earlier changes of the disks. The memory follows
 *     source   letGo      everything is sent, and only the cluster's log can resume the guest on the source
 *
 * Both also send `beat` as a heartbeat, and `failed` when their session ends.
 */

import type { Duplex } from 'node:stream';
import { z } from 'zod';
import { packedMarksSchema } from '../../storage/changes/marks.ts';
import { CopyChannel } from '../../storage/copy/copy-channel.ts';
import { encodeFrame, parse } from '../../storage/copy/copy-frames.ts';
import { KIND } from '../../storage/copy/range-frames.ts';
import type { Session } from './session.ts';

const messageSchema = z.object({
  word: z.enum(['beat', 'failed', 'ready', 'compare', 'compared', 'track', 'tracking', 'memory', 'letGo']),
  features: z.record(z.string(), z.number()).default({}),
  storeDisk: z.string().default(''),
  /**
   * With `ready`: the uids of the volumes that the target fills by comparison, such as those that began as snapshots.
   */
  based: z.array(z.string()).default([]),
  /**
   * With `compare` and `compared`: the source reads the copies back, and the target has opened the links for that.
   * Absent from builds before command format 9, whose `compare` may come before QEMU records the writes.
   */
  checks: z.boolean().optional(),
  /** With `ready`: the target knows the word `track`. */
  tracks: z.boolean().optional(),
  /** With `memory`: the changes since the marks of each volume, by its uid. */
  marks: z.record(z.string(), packedMarksSchema).default({}),
  /** With `letGo`: the identity of the image that each volume leaves behind. */
  left: z.record(z.string(), z.string().max(100)).default({}),
  /** With `letGo`: how long the guest has been paused so far. */
  pausedMs: z.number().min(0).max(3_600_000).default(0),
  /** With `failed`: the reason. */
  problem: z.string().default(''),
});
type PeerMessage = z.infer<typeof messageSchema>;

const MESSAGE_BYTES_MAX = 1_048_576;
const BEAT_MS = 250;
/**
 * Time in ms without a message that ends a move: `short` while the guest may have to wait for the other host, and
 * `long` otherwise.
 */
export const PATIENCE_MS = { short: 2_000, long: 15_000 } as const;

/** The connection to the other daemon. Its failure or its silence ends the session. */
export class Peer {
  /** How long the peer may be silent. */
  patienceMs: number = PATIENCE_MS.long;
  readonly #link: Duplex;
  readonly #session: Session;
  readonly #messages = new Map<PeerMessage['word'], PromiseWithResolvers<PeerMessage>>();
  /**
   * The length of the peer's silence. It is counted in this side's heartbeats instead of by the clock, so that a stall
   * of this process does not count.
   */
  #silentMs = 0;

  constructor(link: Duplex, name: string, session: Session) {
    this.#link = link;
    this.#session = session;
    const timer = setInterval(() => {
      this.say({ word: 'beat' });
      this.#silentMs += BEAT_MS;
      if (this.#silentMs > this.patienceMs) session.end(`no data arrived from ${name} for ${this.patienceMs / 1000} s`);
    }, BEAT_MS);
    session.own(() => {
      clearInterval(timer);
      this.say({ word: 'failed', problem: session.problem.slice(0, 256) });
      setTimeout(() => link.destroy(), BEAT_MS).unref();
    });
    void this.#listen(name)
      .catch(() => undefined)
      .then(() => session.end(`its link to ${name} broke`));
  }

  say(word: z.input<typeof messageSchema>): void {
    if (this.#link.writable) this.#link.write(encodeFrame(KIND.live, Buffer.from(JSON.stringify(word))));
  }

  /** Waits for a message of this kind. Rejects when the session ends first. */
  hear(word: PeerMessage['word']): Promise<PeerMessage> {
    return this.#session.within(this.#slot(word).promise);
  }

  /** Returns the promise for a kind of message, whether the message or its listener comes first. */
  #slot(word: PeerMessage['word']): PromiseWithResolvers<PeerMessage> {
    const slot = this.#messages.get(word) ?? Promise.withResolvers<PeerMessage>();
    this.#messages.set(word, slot);
    return slot;
  }

  async #listen(name: string): Promise<void> {
    const channel = new CopyChannel(this.#link, MESSAGE_BYTES_MAX);
    for (let payload = await channel.next(); payload !== undefined; payload = await channel.next()) {
      const heard = parse(messageSchema, payload.subarray(1));
      this.#silentMs = 0;
      if (heard.word === 'failed') this.#session.end(`${name} says: ${heard.problem}`);
      else this.#slot(heard.word).resolve(heard);
    }
  }
}
