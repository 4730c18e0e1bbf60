/** A host whose n3xd, guest and disk can each fail. Its VM has a folder outside its directory, and an image. Needs root. */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { signalGroup } from '@n3x/agent/base/exec';
import { DataHost, type Disks } from '@n3x/agent/drivers/storage/declared/test-host';
import { IMAGE, SHARE, type WikiVolume } from '@n3x/agent/drivers/storage/declared/test-wiki';
import { describeFolder } from '@n3x/agent/drivers/storage/folders/test-describe';
import type { Test } from 'tap';
import { applyChange, type Change } from './changes.ts';
import type { Answer, DaemonPlan, Death, Order } from './daemon-child.ts';
import type { GuestPlan } from './guest-child.ts';

/** A child in a process group of its own. */
class Child {
  readonly process: ChildProcess;
  readonly ended: Promise<unknown>;

  /** `cache` is a directory for compiled modules, which shortens each further start. */
  constructor(file: string, args: readonly string[], cache: string) {
    const env = { NODE_COMPILE_CACHE: cache, ...process.env };
    this.process = fork(join(import.meta.dirname, file), args, { execArgv: [], detached: true, env });
    this.ended = once(this.process, 'exit');
  }

  get isAlive(): boolean {
    return this.process.exitCode === null && this.process.signalCode === null;
  }

  async ready(): Promise<this> {
    await Promise.race([once(this.process, 'message'), this.ended]);
    if (!this.isAlive) throw new Error(`${this.process.spawnargs[1]} has not started`);
    return this;
  }

  async kill(): Promise<void> {
    if (this.isAlive) signalGroup(this.process.pid, 'SIGKILL');
    await this.ended;
  }
}

export class FolderHost {
  readonly disk: DataHost;
  readonly folder: string;
  /** A directory that links in the folder lead to. */
  readonly canary: string;
  readonly volume: WikiVolume;
  /** On btrfs, only a second volume makes the guest pause, and so tell its moment. */
  readonly image: WikiVolume | undefined;
  #otherSocket = '';
  #daemon: Child | undefined;
  #guest: Child | undefined;
  #bootId = randomUUID();
  #orders = 0;
  #cutsPower = false;

  private constructor(disk: DataHost, { vms }: Disks) {
    this.disk = disk;
    this.folder = join(disk.outside, 'wiki/data');
    this.canary = join(disk.outside, 'canary');
    this.volume = { ...SHARE, declared: { path: this.folder } };
    this.image = vms === 'btrfs' ? IMAGE : undefined;
  }

  static async pair(t: Test, from: Disks, to: Disks): Promise<[FolderHost, FolderHost]> {
    const source = new FolderHost(await DataHost.create(t, from), from);
    const target = new FolderHost(await DataHost.create(t, to), to);
    source.#otherSocket = target.#path('n3xd');
    target.#otherSocket = source.#path('n3xd');
    t.teardown(() => Promise.all([source, target].flatMap((host) => [host.stopGuest(), host.#daemon?.kill()])));
    await Promise.all([source, target].map((host) => host.#startDaemon()));
    return [source, target];
  }

  /** Removes all data. */
  async reset(): Promise<void> {
    await this.stopGuest();
    await this.recover();
    const { snapshots } = this.disk.host.volumes;
    for (const { id } of await snapshots.list(() => undefined)) await snapshots.drop(id);
    await this.disk.reset();
    const canary = 'mkdir canary; echo secret | tee canary/a >canary/b; touch -a -d 2001-01-01 canary canary/[ab]';
    this.disk.sh(`mkdir wiki; ${canary}; sync -f .`, this.disk.outside);
  }

  /** Changes when anything writes the canary, or reads it: its access times are older than its change times. */
  canaryState(): string {
    return this.disk.sh("stat -c '%n %x %y %z' canary canary/a canary/b", this.disk.outside);
  }

  change(changes: readonly Change[]): void {
    for (const change of changes) applyChange(this.folder, this.canary, change);
  }

  async startGuest(changes: readonly Change[]): Promise<void> {
    const plan: GuestPlan = { folder: this.folder, canary: this.canary, moment: this.#path('moment'), changes };
    for (const name of ['guest', 'moment']) rmSync(this.#path(name), { force: true });
    const args = ['--api-socket', this.#path('guest'), JSON.stringify(plan)];
    this.#guest = await new Child('guest-child.ts', args, this.#path('cache')).ready();
  }

  async stopGuest(): Promise<void> {
    await this.#guest?.kill();
    if (this.#guest?.process.exitCode) throw new Error('the guest has failed');
    this.#guest = undefined;
  }

  get guestPid(): number | undefined {
    return this.#guest?.process.pid;
  }

  /** What the folder had in the last pause of the last guest. */
  lastPause(): string | undefined {
    return existsSync(this.#path('moment')) ? readFileSync(this.#path('moment'), 'utf8') : undefined;
  }

  /** The folder in a whole snapshot. Undefined if this host has none with that id. */
  async snapshot(id: string): Promise<string | undefined> {
    const part = await this.disk.host.volumes.snapshots.part({ snapshot: id, uid: this.volume.uid });
    return part?.folder && describeFolder((await part.folder.source()).path);
  }

  /** Whether a snapshot or view can be read. */
  async has(id: string): Promise<boolean> {
    const all = await this.disk.host.volumes.snapshots.list(() => undefined);
    return all.some((one) => one.id === id && one.isWhole);
  }

  /** Returns why an order has failed, if it has. */
  async attempt(order: Order): Promise<string | undefined> {
    const daemon = this.#daemon;
    if (daemon?.isAlive !== true) return 'n3xd is dead';
    const id = ++this.#orders;
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const onAnswer = (answer: Answer) => void (answer.id === id && resolve(answer.error));
    daemon.process.on('message', onAnswer).send({ id, order }, () => undefined);
    const error = await Promise.race([promise, daemon.ended.then(() => 'n3xd has died')]);
    daemon.process.off('message', onAnswer);
    return error;
  }

  async must(order: Order): Promise<void> {
    const error = await this.attempt(order);
    if (error !== undefined) throw new Error(`${error}, in ${JSON.stringify(order)}`);
  }

  /** Lets n3xd die soon. With `keepsJournal`, the power fails too, as in `DataHost.powerCut`. */
  async doom(when: Omit<Death, 'command'>, keepsJournal?: boolean): Promise<void> {
    this.#cutsPower = keepsJournal !== undefined;
    const cut = `${this.guestPid ? `kill -KILL -${this.guestPid}; ` : ''}${this.disk.powerCut(keepsJournal === true)}`;
    await this.must({ death: { ...when, command: this.#cutsPower ? cut : 'true' } });
  }

  /** Ends a {@link doom}, and starts again what has died. Returns whether something has. */
  async recover(): Promise<boolean> {
    if ((await this.attempt({ death: null })) === undefined) return false;
    if (this.#cutsPower) {
      await this.stopGuest();
      await this.disk.remount();
      this.#bootId = randomUUID();
    }
    await this.#startDaemon();
    return true;
  }

  #path(name: string): string {
    return join(this.disk.root, name);
  }

  async #startDaemon(): Promise<void> {
    const plan: DaemonPlan = {
      stateDir: join(this.disk.directory, '..'),
      pool: this.disk.pool,
      socket: this.#path('n3xd'),
      otherSocket: this.#otherSocket,
      bootId: this.#bootId,
      served: [this.volume],
    };
    this.#daemon = await new Child('daemon-child.ts', [JSON.stringify(plan)], this.#path('cache')).ready();
  }
}
