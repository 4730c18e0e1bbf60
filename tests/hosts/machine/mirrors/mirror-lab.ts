/**
 * Two machines for the trials of mirrors. They run the real mirror driver. The real state machine, scheduler and agents run
 * in this process, because an emulated machine is too slow for the leases of n3xd. `dd` stands in for the guest.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { DRBD_DIRECTORY } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import type { MirrorKeys } from '@n3x/agent/drivers/storage/mirrors/mirror-pool';
import type { ObservedMirror } from '@n3x/core/ports/mirrors';
import { build } from 'esbuild';
import { until } from '../../../e2e/until.ts';
import type { Host } from '../../host.ts';
import { PACKAGE } from '../../host-root.ts';
import { Lab } from '../../lab.ts';
import { MirrorHost } from './mirror-host.ts';
import { MirrorCluster, mirrorSample, POOL, VM } from './mirror-log.ts';

/** Longest wait for anything, in ms. */
export const PATIENCE_MS = 900_000;
/** Writes go to blocks of 4 KiB that the empty file system does not use. */
const FIRST_BLOCK = 3_072;

const FILES = {
  'etc/drbd.conf': `global { usage-count no; }\ninclude "${DRBD_DIRECTORY}/*.res";\n`,
  'etc/systemd/system/n3xd.service': '[Service]\nType=oneshot\nExecStart=/bin/true\n',
};

function note(text: string): void {
  process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);
}

/** Boots two machines. */
export function startMirrorLab(): Promise<Lab> {
  return Lab.start({ hosts: 2, kind: 'machine', files: { n1: FILES, n2: FILES }, say: note });
}

/** One machine, with its agent in this process. */
export class MirrorMachine {
  readonly machine: Host;
  readonly host: MirrorHost;
  /** Whether it reaches the log. */
  isHeard = true;
  /** The device that its guest uses. */
  device: string | undefined;
  readonly #keys: MirrorKeys;
  #child: ChildProcess | undefined;

  constructor(machine: Host, keys: MirrorKeys) {
    this.machine = machine;
    this.#keys = keys;
    this.host = new MirrorHost(Number(machine.name.slice(1)), mirrorSample(keys.type, 2), {
      perform: (token, action) => {
        note(`${machine.name} ${JSON.stringify({ ...action, mirror: undefined, setup: undefined })}`);
        this.#child?.stdin?.write(`${JSON.stringify({ token, action })}\n`);
      },
    });
  }

  /** What its driver last reported of the mirror. */
  get found(): ObservedMirror | undefined {
    return [...(this.host.worker.observed?.values() ?? [])][0];
  }

  /** Starts its driver, and a new agent. */
  async start(): Promise<void> {
    const entryPoints = [fileURLToPath(new URL('mirror-node.ts', import.meta.url))];
    const { outputFiles } = await build({
      entryPoints,
      bundle: true,
      minify: true,
      write: false,
      platform: 'node',
      format: 'esm',
      target: 'node26',
    });
    const handler = fileURLToPath(
      new URL('fence-peer.sh', import.meta.resolve('@n3x/agent/drivers/storage/mirrors/engine')),
    );
    await this.machine.write({
      'srv/node.mjs': outputFiles[0]?.text ?? '',
      'srv/fence-peer.sh': await readFile(handler, 'utf8'),
    });
    const pool = JSON.stringify({ name: POOL, path: `/srv/${this.#keys.type}`, keys: this.#keys });
    const [program, ...words] = await this.machine.enter([`${PACKAGE}/lib/node`, '/srv/node.mjs', pool]);
    const worker = this.host.restart();
    const child = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] });
    child.stdin.on('error', () => child.stdin.destroy());
    this.#child = child;
    createInterface({ input: child.stdout }).on('line', (line) => {
      const message = JSON.parse(line);
      if (message.type === 'observed') worker.handle({ ...message.found, type: 'mirrorsObserved' }, performance.now());
      if (message.type === 'done') worker.handle({ ...message, type: 'mirrorDone' }, performance.now());
      if (message.type === 'device') this.device = message.path;
      const { disk, link, ask } = this.found?.drbd ?? {};
      const seen = JSON.stringify({ isOpen: this.found?.isOpen, client: this.found?.client, disk, link, ask });
      if (message.outcome?.ok !== true) note(`${this.machine.name} ${message.type === 'observed' ? seen : line}`);
    });
    await until(`the driver of ${this.machine.name} reports`, PATIENCE_MS, async () => worker.observed !== undefined);
  }

  /** Ends its driver. */
  stop(): void {
    this.#child?.stdin?.end();
    this.#child = undefined;
  }

  /** Waits until its guest may start, and asks the driver for the device. */
  async startGuest(): Promise<void> {
    const start = await until(`${this.machine.name} may start its guest`, PATIENCE_MS, async () => this.host.start);
    this.device = undefined;
    this.#child?.stdin?.write(`${JSON.stringify({ device: { ...start, pool: POOL } })}\n`);
    await until('the driver names the device', PATIENCE_MS, async () => this.device);
  }

  /** Writes a word to a block. Resolves to whether the write was acknowledged. */
  async write(block: number, word: string): Promise<boolean> {
    const dd = `dd of=${this.device} bs=4096 seek=${FIRST_BLOCK + block} conv=sync,fsync,nocreat oflag=direct status=none`;
    const { code } = await this.machine.run(['sh', '-c', `echo ${word} | ${dd}`], { timeoutMs: PATIENCE_MS });
    return code === 0;
  }

  /** The words in the first blocks. */
  async read(): Promise<string[]> {
    const dd = `dd if=${this.device} bs=4096 skip=${FIRST_BLOCK} count=8 iflag=direct status=none`;
    return (await this.machine.must(['sh', '-c', `${dd} | tr -d '\\0'`], { timeoutMs: PATIENCE_MS }))
      .trim()
      .split('\n');
  }
}

/** The cluster of a trial. */
export class MirrorTrial {
  readonly cluster: MirrorCluster;
  readonly n1: MirrorMachine;
  readonly n2: MirrorMachine;
  readonly #timer: NodeJS.Timeout;

  /** Assigns the VM to n1. The caller starts the machines' drivers. */
  constructor(lab: Lab, keys: MirrorKeys) {
    this.cluster = new MirrorCluster(keys.type, 2);
    this.n1 = new MirrorMachine(lab.host('n1'), keys);
    this.n2 = new MirrorMachine(lab.host('n2'), keys);
    const { name, uid, modifiedIndex: baseIndex } = this.cluster.vm;
    this.cluster.commit({ type: 'vmAssign', name, uid, hostId: 1, baseIndex });
    this.#timer = setInterval(() => this.#turn(), 200);
  }

  #turn(): void {
    for (const { host, isHeard } of [this.n1, this.n2]) {
      if (!isHeard) continue;
      host.follow(this.cluster.entries);
      host.run(performance.now());
      for (const command of host.proposals.values()) {
        note(`log: ${JSON.stringify(command)}${this.cluster.commit(command).ok ? '' : ' is refused'}`);
      }
      host.proposals.clear();
    }
  }

  /** Waits until the log knows the peer to be in sync. */
  async inSync(): Promise<void> {
    await until('the peer is in sync', PATIENCE_MS, async () => this.cluster.volume.mirror?.peer?.inSync === true);
  }

  /** The lease of a machine ends, and the scheduler looks for another one. */
  failOver(from: MirrorMachine): void {
    from.isHeard = false;
    this.cluster.failOver(from.host.id);
    this.cluster.place();
  }

  /** A machine reaches the log again. */
  hear(one: MirrorMachine): void {
    one.isHeard = true;
    this.cluster.hear(one.host.id, true);
  }

  /** Deletes the VM, and waits until nothing of its mirror is left. */
  async delete(): Promise<void> {
    const { cluster } = this;
    const { uid, assignment } = cluster.vm;
    cluster.commit({ type: 'vmDelete', name: VM });
    cluster.commit({
      type: 'vmRemoved',
      name: VM,
      uid,
      hostId: assignment?.hostId ?? 1,
      epoch: assignment?.epoch ?? 1,
    });
    for (const volume of [...cluster.state.table('volume').all()]) {
      cluster.commit({ type: 'volumeRemoved', hostId: volume.place?.hostId ?? 1, uid: volume.uid });
    }
    await until('the mirror is gone', PATIENCE_MS, async () => cluster.state.table('mirror').size === 0);
  }

  close(): void {
    clearInterval(this.#timer);
    for (const one of [this.n1, this.n2]) one.stop();
  }
}
