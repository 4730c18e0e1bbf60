/**
 * One host of a trial: the real worker and driver, on a disk of its own. All hosts share a kernel, so each gives the mirror
 * another name and minor there. drbdadm allows that only with addresses on loopback.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Exec, exec as run } from '@n3x/agent/base/exec';
import { DRBD_DIRECTORY } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import { MirrorDriver } from '@n3x/agent/drivers/storage/mirrors/mirror-driver';
import { FIRST_MINOR } from '@n3x/core/model/mirror/mirror';
import type { DrbdSetup, MirrorAction, ObservedMirror } from '@n3x/core/ports/mirrors';
import { MirrorHost } from '../mirror-host.ts';
import { mirrorSample, POOL } from '../mirror-log.ts';
import { type DiskKind, PoolDisk } from './pool-disk.ts';
import { note, sh, until } from './shell.ts';

/** A host. */
export class End {
  readonly host: MirrorHost;
  readonly disk: PoolDisk;
  readonly minor: number;
  /** Runs after each program of its driver, which waits for it. */
  afterProgram: ((line: string) => Promise<void>) | undefined;
  #driver: MirrorDriver | undefined;
  /** Whether its driver leaves the writes in the page cache. */
  isCached: boolean;
  #name = 'none';
  #running = 0;

  constructor(id: number, kind: DiskKind, sizeMib: number) {
    this.host = new MirrorHost(id, mirrorSample('drbd', 3, sizeMib), { perform: (...call) => this.#perform(...call) });
    this.disk = new PoolDisk(`n${id}`, kind);
    this.minor = FIRST_MINOR + id;
    this.isCached = kind === 'ext4-cached';
  }

  get isUp(): boolean {
    return this.#driver !== undefined;
  }

  /** What its driver last reported of the mirror. */
  get found(): ObservedMirror | undefined {
    return [...(this.host.worker.observed?.values() ?? [])][0];
  }

  get image(): string {
    return `${this.disk.path}/${this.#name}/backing.img`;
  }

  /** Its lines of /proc/drbd, which are newer than any poll. */
  get kernel(): string {
    return new RegExp(`^ *${this.minor}:.*(?:\\n +ns:.*)?`, 'm').exec(readFileSync('/proc/drbd', 'utf8'))?.[0] ?? '';
  }

  /** Starts a new worker and a new driver. */
  start(): void {
    const worker = this.host.restart();
    const exec: Exec = async (argv, options) => {
      if (this.#driver !== driver) return await run(['false'], options);
      if (this.isCached && /^chattr|--direct-io/.test(argv.join(' ')))
        return await run(['sh', '-c', 'echo Operation not supported >&2; exit 1'], options);
      if (argv[0] === 'drbdadm') this.#shareSecret();
      this.#running++;
      const result = await run(argv, { ...options, timeoutMs: 6 * options.timeoutMs }).finally(() => this.#running--);
      if (this.#driver === driver) await this.afterProgram?.(argv.join(' '));
      return result;
    };
    const driver: MirrorDriver = new MirrorDriver({
      pools: [{ name: POOL, path: this.disk.path, keys: { type: 'drbd' } }],
      exec,
      marks: { check: async () => undefined },
      storage: null,
      own: async () => undefined,
      journal: {
        log: (_level, event, fields) => note(`${event} ${JSON.stringify(fields)}`),
        fatal: () => process.exit(1),
      },
      onDone: (token, outcome) => {
        if (!outcome.ok) note(`n${this.host.id} ${outcome.message}`);
        worker.handle({ type: 'mirrorDone', token, outcome }, performance.now());
      },
      onObserved: ({ mirrors }) =>
        worker.handle({ type: 'mirrorsObserved', mirrors: mirrors.map(asInLog) }, performance.now()),
    });
    this.#driver = driver;
    driver.watch();
  }

  /** Cuts it off the network, or connects it again. */
  async cable(isIn: boolean): Promise<void> {
    await sh(`nft ${isIn ? 'delete' : 'add'} element ip cut hosts { 127.0.0.${this.host.id} }`);
  }

  /** Cuts its power, and clears its part of the kernel. `killGuest` ends whatever has its device open. */
  async crash(killGuest: () => void): Promise<void> {
    this.#driver?.close();
    this.#driver = undefined;
    await this.cable(false);
    await this.disk.cutPower();
    killGuest();
    const files = `${DRBD_DIRECTORY}/${this.#name}`;
    await until('its DRBD is gone', async () => {
      await sh(`rm -rf ${files}.asks; drbdadm disconnect --force ${this.#name} || :
        drbdsetup resume-io ${this.minor} || :; timeout 20 drbdsetup down ${this.#name} || :`);
      return this.#running === 0 && this.kernel === '';
    });
    await sh(`rm -rf ${files}.* /var/lib/drbd/drbd-minor-${this.minor}.*`);
    await this.disk.release();
  }

  /** Replaces its daemon by one that must apply its settings again, while DRBD goes on. */
  async upgrade(): Promise<void> {
    this.#driver?.close();
    this.#driver = undefined;
    await until('its programs have ended', () => this.#running === 0);
    this.isCached = false;
    await sh(`rm ${DRBD_DIRECTORY}/${this.#name}.json`);
    this.start();
  }

  async boot(hasNewDisk = false): Promise<void> {
    await (hasNewDisk ? this.disk.create() : this.disk.powerOn());
    await this.cable(true);
    this.start();
  }

  #perform(token: number, action: MirrorAction): void {
    note(`n${this.host.id} ${JSON.stringify({ ...action, mirror: undefined, setup: undefined })}`);
    this.#name = `${action.mirror.name}${this.host.id}`;
    const setup = action.type === 'setUp' && { setup: moved(action.setup, this.minor, '127.0.0') };
    this.#driver?.perform(token, { ...action, ...setup, mirror: { ...action.mirror, name: this.#name } });
  }

  #shareSecret(): void {
    const file = `${DRBD_DIRECTORY}/${this.#name}.res`;
    const text = readFileSync(file, 'utf8');
    const shared = text.replace(`shared-secret "${this.#name}`, 'shared-secret "');
    if (shared !== text) writeFileSync(file, shared);
  }
}

function moved(setup: DrbdSetup, minor: number, network: string): DrbdSetup {
  const inNetwork = (address: string) => address.replace(/.*(?=\.)/, network);
  return { ...setup, minor, address: inNetwork(setup.address), peerAddress: inNetwork(setup.peerAddress) };
}

function asInLog({ name, drbd, ...found }: ObservedMirror): ObservedMirror {
  return {
    ...found,
    name: name.slice(0, -1),
    ...(drbd && { drbd: { ...drbd, setup: moved(drbd.setup, FIRST_MINOR, '10.77.0') } }),
  };
}
