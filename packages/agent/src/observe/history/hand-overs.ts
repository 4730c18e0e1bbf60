/**
 * Moves the archive (the file with the usage history) of a VM to its keeper: the VM's host, or else the host with its
 * data. Also deletes the archives of deleted VMs and pools. It compares this host's files with the state, so it also
 * catches up after downtime.
 *
 * A stream carries the file's name, padded with zeros, and then the archive. The receiver answers with one byte when
 * its disk has the data. Only then does the sender delete its file.
 */
import type { Duplex } from 'node:stream';
import { type BackoffLimits, backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import { ARCHIVE_BYTES, Archive } from '@n3x/core/history/archive';
import { historyHostOf } from '@n3x/core/history/keeper';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Vm } from '@n3x/core/model/vm/vm';
import { withDeadline } from '../../base/waiting.ts';
import { Watcher } from '../../base/watcher.ts';
import type { SecretsHost } from '../../secrets/secrets-host.ts';
import { type HistoryFiles, HOST_FILE, poolFile, vmFile } from './history-files.ts';

const NAME_BYTES = 256;
/** The byte with which the receiver confirms. */
const ACK = Uint8Array.of(1);
/** Time limit in ms for transferring one archive, and for the read barrier. */
const TIMEOUT_MS = 30_000;
/** The first and the maximum retry delay in ms. The maximum is also the interval of routine polls. */
const RETRY_DELAYS: BackoffLimits = [1000, 600_000];

/** What hand-overs need. */
export interface HandOverParts extends Pick<SecretsHost, 'hostId' | 'journal'> {
  readonly shell: Pick<SecretsHost['shell'], 'state' | 'readBarrier' | 'subscribe'>;
  readonly files: HistoryFiles;
  readonly pools: readonly string[];
  /** Opens a stream to the {@link HandOvers.receive} of another host. */
  open(hostId: number): Promise<Duplex>;
}

/** The next `count` bytes of a stream. Rejects if it ends before. */
async function readBytes(stream: Duplex, count: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    chunks.push(chunk);
    length += chunk.length;
    if (length >= count) return Buffer.concat(chunks, count);
  }
  throw new Error('the other host has ended the stream');
}

/** The hand-overs of one host. */
export class HandOvers {
  readonly #parts: HandOverParts;
  readonly #abort = new AbortController();
  readonly #watcher: Watcher<never>;
  #failures = 0;
  /** The archives at the last poll. */
  #localArchives = new Set<string>();

  constructor(parts: HandOverParts) {
    this.#parts = parts;
    this.#watcher = new Watcher<never>({
      inspect: async () => {
        // Count the poll as failed until it has succeeded.
        this.#failures += 1;
        await this.#handOverStrays();
        this.#failures = 0;
        return undefined;
      },
      report: () => undefined,
      onError: (error) => parts.journal.log('info', 'history.handOverWaits', { message: describeError(error) }),
      pollMs: () => (this.#failures === 0 ? RETRY_DELAYS[1] : backoffDelay(this.#failures, RETRY_DELAYS)),
    });
  }

  start(): void {
    const unsubscribe = this.#parts.shell.subscribe({
      changed: (changes) => changes.some((change) => this.#needsPoll(change)) && this.#pollSoon(),
      reset: () => this.#pollSoon(),
    });
    this.#abort.signal.addEventListener('abort', unsubscribe);
    void this.#watcher.start();
  }

  /** Does not wait for a hand-over in progress, because the next start repeats it. */
  stop(): void {
    this.#abort.abort();
    void this.#watcher.stop();
  }

  /** Takes an archive from another host, if its VM belongs here. Never rejects: the sender reports a failure, and repeats. */
  async receive(stream: Duplex): Promise<void> {
    const work = async (): Promise<void> => {
      const bytes = await readBytes(stream, NAME_BYTES + ARCHIVE_BYTES);
      const name = bytes.toString('latin1', 0, NAME_BYTES).replace(/\0+$/, '');
      const vm = this.#vmsByFile().get(name);
      if (vm === undefined || historyHostOf(vm) !== this.#parts.hostId) throw new Error('its VM is not on this host');
      await this.#parts.files.merge(name, new Archive(bytes.subarray(NAME_BYTES)));
      stream.end(ACK);
      // The sender closes the stream when it has the answer.
      await stream.toArray().catch(() => undefined);
    };
    await withDeadline(work(), TIMEOUT_MS, 'taking an archive', () => undefined).catch((error: unknown) =>
      this.#parts.journal.log('debug', 'history.notTaken', { message: describeError(error) }),
    );
    stream.destroy();
  }

  #pollSoon(): void {
    this.#failures = 0;
    void this.#watcher.observe();
  }

  /**
   * Whether a change calls for a poll: a VM with an archive here was deleted or changed its keeper, or an unreachable
   * host may be back after a failed hand-over.
   */
  #needsPoll({ object, before }: ObjectChange): boolean {
    if (before?.kind === 'host') return this.#failures > 0 && !before.reachable;
    if (before?.kind !== 'vm') return false;
    const previousKeeper = historyHostOf(before);
    if (object?.kind === 'vm' && historyHostOf(object) === previousKeeper) return false;
    return previousKeeper === this.#parts.hostId || this.#localArchives.has(vmFile(before.uid));
  }

  /** All VMs, by the names of their files. */
  #vmsByFile(): Map<string, Vm> {
    return new Map([...this.#parts.shell.state.vms()].map((vm) => [vmFile(vm.uid), vm]));
  }

  /** The archives that do not belong here, each with its VM if that exists. */
  #strays(names: readonly string[]): Map<string, Vm | undefined> {
    const { hostId, pools } = this.#parts;
    const own = [HOST_FILE, ...pools.map(poolFile)];
    const others = names.filter((name) => /^(vm|pool)-/.test(name) && !own.includes(name));
    const vms = others.length === 0 ? undefined : this.#vmsByFile();
    const found = others.map((name) => [name, vms?.get(name)] as const);
    return new Map(found.filter(([, vm]) => vm === undefined || (historyHostOf(vm) ?? hostId) !== hostId));
  }

  /**
   * Sends or deletes every archive that does not belong here. If any sending failed, it throws the first error at the
   * end.
   */
  async #handOverStrays(): Promise<void> {
    const { files, shell } = this.#parts;
    const { signal } = this.#abort;
    const names = await files.names();
    this.#localArchives = new Set(names);
    if (this.#strays(names).size === 0) return;
    // Catch up first: a stale state lacks the newest VMs, whose archives would then be deleted.
    await shell.readBarrier({ timeoutMs: TIMEOUT_MS, signal });
    const failed = new Map<number, unknown>();
    for (const [name, vm] of this.#strays(names)) {
      if (signal.aborted) return;
      const keeper = vm && historyHostOf(vm);
      if (keeper === undefined) await files.remove(name);
      else if (!failed.has(keeper)) await this.#sendArchive(name, keeper).catch((error) => failed.set(keeper, error));
    }
    for (const error of failed.values()) throw error;
  }

  /** Sends an archive to its keeper, and deletes the local file once the keeper confirms. */
  async #sendArchive(name: string, keeper: number): Promise<void> {
    const { files, open } = this.#parts;
    const { bytes } = await files.whole(name);
    const paddedName = Buffer.alloc(NAME_BYTES);
    paddedName.write(name, 'latin1');
    const stream = await open(keeper);
    try {
      stream.write(Buffer.concat([paddedName, bytes]));
      await withDeadline(readBytes(stream, ACK.length), TIMEOUT_MS, 'giving an archive away', () => undefined);
    } finally {
      stream.destroy();
    }
    // Keep the file if the VM has meanwhile returned to this host.
    if (this.#strays([name]).size > 0) await files.remove(name);
  }
}
