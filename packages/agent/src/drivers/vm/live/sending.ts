/** The state of the source of a live migration, which sender.ts and disk-sender.ts share. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { LiveProgress } from '@n3x/core/model/move/live';
import type { AttachedVolume, HostVolume } from '@n3x/core/model/volume/volume';
import { O_PATH, open } from '../../../base/disk.ts';
import { discard } from '../../../base/guarded-files.ts';
import type { VolumeStore } from '../../storage/volumes/volume-store.ts';
import { isDrive } from './qemu.ts';
import { relay, withOneBuffer } from './relay.ts';
import type { Guest, Session } from './session.ts';

/** Bytes in a MiB. */
export const MIB = 1_048_576;
/** Shortest time in ms between two reports of progress. Each is an entry in the log. */
const REPORT_MS = 2_000;

/** The order to send a guest. */
export interface SendOrder {
  readonly guest: Guest;
  /** The guest's state directory. */
  readonly directory: string;
  /** Name of the target. */
  readonly to: string;
  readonly volumes: readonly (HostVolume & Pick<AttachedVolume, 'mirror'>)[];
  readonly store: Pick<VolumeStore, 'find' | 'cluster'>;
  /** The speed limit. 0 means no limit. */
  readonly mibPerSecond: number;
  hasQuorum(): boolean;
  /** Gives a file to the user of QEMU. */
  own(path: string): Promise<void>;
}

/**
 * One send in progress: its order, and the links that the target opens for it. A link's purpose is `words` (control
 * messages), `memory`, a volume's uid (its writes), `compare-` and a uid (its differing ranges), or `check-` and a uid
 * (reads of its copy).
 */
export class Sending {
  readonly order: SendOrder;
  readonly session: Session;
  readonly #links: ReadonlyMap<string, PromiseWithResolvers<Duplex>>;
  readonly #acceptedPurposes = new Set<string>();
  #reportedMs = 0;

  constructor(order: SendOrder, session: Session) {
    this.order = order;
    this.session = session;
    const ofDisks = order.volumes.filter(isDrive).flatMap(({ uid }) => [uid, `compare-${uid}`, `check-${uid}`]);
    this.#links = new Map(['words', 'memory', ...ofDisks].map((purpose) => [purpose, Promise.withResolvers<Duplex>()]));
  }

  /**
   * Returns the handler for the target's link with this purpose. Undefined if the purpose is unknown or already taken,
   * or the session has ended.
   */
  linkHandler(purpose: string): ((link: Duplex) => void) | undefined {
    const slot = this.#links.get(purpose);
    if (slot === undefined || this.#acceptedPurposes.has(purpose) || this.session.signal.aborted) return undefined;
    this.#acceptedPurposes.add(purpose);
    return (link) => {
      // Close after a delay, so that the last message can still be sent.
      this.session.own(() => setTimeout(() => link.destroy(), 250).unref());
      slot.resolve(link);
    };
  }

  /** Waits for a link. Rejects when the session ends. */
  link(purpose: string): Promise<Duplex> {
    return this.session.within(
      this.#links.get(purpose)?.promise ?? Promise.reject(new Error(`no link for ${purpose}`)),
    );
  }

  /**
   * Creates a socket through which QEMU can connect to a link once. Returns the socket's name in the guest's directory.
   */
  async offer(purpose: string): Promise<string> {
    const link = await this.link(purpose);
    const name = `send-${purpose}.sock`;
    const path = join(this.order.directory, name);
    await discard(path);
    // The whole path may be too long for the address of a socket.
    const directory = await open(this.order.directory, O_PATH);
    const server = createServer({ pauseOnConnect: true }, (local) => {
      server.close();
      relay(link, withOneBuffer(local), this.session);
    });
    try {
      await once(server.listen(`/proc/self/fd/${directory.fd}/${name}`), 'listening');
    } finally {
      this.session.own(() => {
        // This removes the socket by its address, so the descriptor must still be open.
        server.close();
        return directory.close();
      });
    }
    await this.order.own(path);
    return name;
  }

  /** Reports progress, but no more often than {@link REPORT_MS} for the same part. */
  tell(part: LiveProgress['part'], doneBytes: number, totalBytes: number): void {
    if (part === this.session.transfer.progress?.part && performance.now() - this.#reportedMs < REPORT_MS) return;
    this.#reportedMs = performance.now();
    const doneMib = Math.max(0, Math.floor(doneBytes / MIB));
    const totalMib = Math.floor(totalBytes / MIB);
    this.session.tell({ progress: { part, doneMib, totalMib } });
  }
}
