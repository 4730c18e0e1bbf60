/** Two real hosts in one process. The first has a real QEMU with two volumes, and the second fetches its replicas. */
import { chmod, chown, mkdtemp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { Pace } from '@n3x/agent/base/pace';
import { type DiskGuest, diskGuest } from '@n3x/agent/drivers/guests/test-disk-guest';
import { ImageFile } from '@n3x/agent/drivers/storage/copy/image-file';
import { surveyImage } from '@n3x/agent/drivers/storage/copy/image-survey';
import { READ_BYTES } from '@n3x/agent/drivers/storage/copy/range-frames';
import { splitIntoReads } from '@n3x/agent/drivers/storage/copy/range-plan';
import { SnapshotDriver } from '@n3x/agent/drivers/storage/snapshots/snapshot-driver';
import { VolumeDriver } from '@n3x/agent/drivers/storage/volume-driver';
import { VolumeServer } from '@n3x/agent/drivers/storage/volumes/volume-server';
import type { ObservedSnapshot, SnapshotAction } from '@n3x/core/ports/snapshots';
import type { VolumeAction, VolumeOutcome } from '@n3x/core/ports/volumes';
import { volumeOf } from './subject.ts';

export const NOBODY = 65_534;
export const UNPRIVILEGED = ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];

type Take = Extract<SnapshotAction, { type: 'take' }>;

/** One n3xd's drivers. Another one on the same pool stands for a restart. */
export class ViewHost {
  readonly volumes: VolumeDriver;
  readonly driver: SnapshotDriver;
  /** What it has logged about received copies. */
  readonly received: Record<string, unknown>[] = [];
  /** Cuts the next streams that it opens after so many bytes. */
  cutAfter = Infinity;
  readonly #server: VolumeServer;
  readonly #waiting = new Map<number, (outcome: VolumeOutcome) => void>();
  #observed: readonly ObservedSnapshot[] = [];

  constructor(path: string, other: () => ViewHost, guest: () => DiskGuest | undefined) {
    const log = (_: string, event: string, fields = {}) =>
      void (event === 'copy.received' && this.received.push(fields));
    const journal = { log, fatal: () => undefined };
    const onDone = (token: number, outcome: VolumeOutcome) => this.#waiting.get(token)?.(outcome);
    this.volumes = new VolumeDriver({
      pools: [{ name: 'default', path, reserveMib: 16 }],
      hostName: 'n1',
      journal,
      onDone,
      onObserved: () => undefined,
      own: (file) => chown(file, NOBODY, NOBODY),
      source: () => ({ name: 'the other', open: async () => this.#connect(other()) }),
    });
    const { store, snapshots } = this.volumes;
    this.#server = new VolumeServer({
      store,
      snapshots,
      journal,
      pace: new Pace(0),
      maySendSnapshot: () => undefined,
      mayServe: (_, { uid }) => ({ ok: true, volume: { ...volumeOf(uid, 1), fsType: 'none' } }),
    });
    this.driver = new SnapshotDriver({
      volumes: store,
      snapshots,
      journal,
      onDone,
      onObserved: (found) => {
        this.#observed = found;
      },
      guests: { hold: (_name, work) => work(guest()) },
      fetch: (action, signal) => this.volumes.fetch(action, signal),
    });
  }

  /** Performs an action of the volume driver. */
  async mustOnVolume(action: VolumeAction): Promise<void> {
    const outcome = await new Promise<VolumeOutcome>((resolve) => {
      this.#waiting.set(this.#waiting.size, resolve);
      this.volumes.perform(this.#waiting.size - 1, action);
    });
    if (!outcome.ok) throw new Error(`${action.type}: ${outcome.message}`);
  }

  act(action: SnapshotAction): Promise<VolumeOutcome> {
    return new Promise((resolve) => {
      this.#waiting.set(this.#waiting.size, resolve);
      this.driver.perform(this.#waiting.size - 1, action);
    });
  }

  async must(action: SnapshotAction): Promise<void> {
    const outcome = await this.act(action);
    if (!outcome.ok) throw new Error(`${action.type} ${action.id}: ${outcome.message}`);
  }

  async observed(id: string): Promise<ObservedSnapshot | undefined> {
    await this.driver.observe();
    return this.#observed.find((one) => one.id === id);
  }

  /** All bytes of one volume of a snapshot. */
  async read(snapshot: string, uid: string): Promise<Buffer> {
    const image = await this.volumes.snapshots.partOrView({ snapshot, uid });
    if (image === undefined) throw new Error(`there is no snapshot ${snapshot}`);
    const { bytes, data } = await surveyImage(image, undefined, false);
    const all = Buffer.alloc(bytes);
    await using reader = await ImageFile.open(image, 'r');
    const buffer = Buffer.alloc(READ_BYTES);
    for (const blocks of splitIntoReads(data)) {
      await reader.read(blocks, buffer);
      blocks.reduce((at, { offset, length }) => at + buffer.copy(all, offset, at, at + length), 0);
    }
    return all;
  }

  /** What a backup would take for the changes of one volume. */
  async changes(base: string, snapshot: string, uid: string) {
    const [older, image] = await Promise.all(
      [base, snapshot].map((id) => this.volumes.snapshots.partOrView({ snapshot: id, uid })),
    );
    return image && (await surveyImage(image, { moment: base, image: older }, true)).base?.changes;
  }

  async close(): Promise<void> {
    this.#server.close();
    await Promise.all([this.driver.close(), this.volumes.close()]);
  }

  #connect(source: ViewHost) {
    const [near, far] = duplexPair();
    let left = this.cutAfter;
    // The ends of a pair neither close each other nor copy what they pass on.
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const) {
      one.on('close', () => one.writableFinished || other.destroy());
      const push = one.push.bind(one);
      one.push = (piece: Buffer | null) => {
        left -= piece?.length ?? 0;
        if (left < 0) one.destroy(new Error('the connection was cut'));
        return push(piece && Buffer.from(piece));
      };
    }
    void source.#server.serve(far, 2);
    return near;
  }
}

/** Both hosts, and the guest. */
export class ViewHosts {
  readonly both;
  paths: readonly [string, string];
  source: ViewHost;
  target: ViewHost;
  guest: DiskGuest | undefined;

  private constructor(paths: readonly [string, string], sizeMib: number, second: object) {
    this.paths = paths;
    this.both = [volumeOf('v1-0', sizeMib), { ...volumeOf('v1-1', sizeMib), ...second }].map((one) => ({
      ...one,
      fsType: 'none' as const,
      writer: 0,
    }));
    this.source = this.#source();
    this.target = this.#target();
  }

  /** Makes the pools in two directories that everybody may enter. `second` changes the second volume. The guest does not run yet. */
  static async create(
    t: { teardown(end: () => Promise<void>): unknown },
    from: string,
    to: string,
    sizeMib = 16,
    second = {},
  ) {
    const paths = [await mkdtemp(join(from, 'pool-')), await mkdtemp(join(to, 'pool-'))] as const;
    for (const path of paths) await chmod(path, 0o755);
    const hosts = new ViewHosts(paths, sizeMib, second);
    t.teardown(async () => {
      await Promise.all([hosts.source.close(), hosts.target.close(), hosts.stop()]);
      for (const path of paths) await rm(path, { recursive: true });
    });
    for (const volume of hosts.both) await hosts.source.volumes.store.create(volume);
    return hosts;
  }

  image(at: number): string {
    return join(this.paths[0], `v1-${at}`, 'volume.img');
  }

  /** The present content of both volumes. */
  contents(): Promise<Buffer[]> {
    return Promise.all(this.both.map((_, at) => readFile(this.image(at))));
  }

  async start(): Promise<DiskGuest> {
    this.guest = await diskGuest([this.image(0), this.image(1)], UNPRIVILEGED);
    return this.guest;
  }

  async stop(): Promise<void> {
    await this.guest?.end();
    this.guest = undefined;
  }

  /** Moves the volumes of a stopped guest. The target becomes the source. */
  async move(move: number, base: string | undefined): Promise<void> {
    for (const volume of this.both) {
      const from = base === undefined ? {} : { base: { snapshot: base, uid: volume.uid } };
      await this.target.mustOnVolume({ type: 'copy', volume, move, sourceId: 1, ...from });
      await this.target.mustOnVolume({ type: 'accept', volume, move });
      await this.source.mustOnVolume({ type: 'remove', volume });
    }
    this.paths = [this.paths[1], this.paths[0]];
    await this.restartDaemons();
  }

  async restartDaemons(): Promise<void> {
    await Promise.all([this.source.close(), this.target.close()]);
    this.source = this.#source();
    this.target = this.#target();
  }

  take(id: string, more: Partial<Take> = { mayStayView: true }): Promise<void> {
    return this.source.must({ type: 'take', id, vm: 'db', volumes: this.both, ...more });
  }

  /** The fetch of a replica. */
  fetchOf(id: string, base: string | undefined, compareMs = 60_000): SnapshotAction {
    const volumes = this.both.map((one) => ({ ...one, ...(base && { base: { snapshot: base, uid: one.uid } }) }));
    return { type: 'fetch', id, volumes, sourceId: 1, compareMs };
  }

  /** One round, as the cluster would order it. Returns how the first volume was copied. */
  async round(id: string, base?: string): Promise<Record<string, unknown> | undefined> {
    await this.take(id);
    await this.target.must(this.fetchOf(id, base));
    await this.source.must({ type: 'release', id });
    for (const host of base ? [this.source, this.target] : []) await host.must({ type: 'drop', id: base ?? '' });
    return this.target.received.at(-2);
  }

  #source(): ViewHost {
    return new ViewHost(
      this.paths[0],
      () => this.target,
      () => this.guest,
    );
  }

  #target(): ViewHost {
    return new ViewHost(
      this.paths[1],
      () => this.source,
      () => undefined,
    );
  }
}
