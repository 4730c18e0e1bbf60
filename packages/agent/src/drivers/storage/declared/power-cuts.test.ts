/** The power fails at each step of taking over and giving back, on file systems that then lose what was not flushed. */
import { execFileSync } from 'node:child_process';
import { promises as fs, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { toolEnvironment } from '../../../base/exec.ts';
import { DataHost, type Disks, IMAGE, SHARE } from './test-host.ts';

t.setTimeout(1_800_000);

const BOTH = [IMAGE, SHARE];
/** A step is a change of a directory by n3xd, or the start of one of these programs. */
const CALLS = ['link', 'mkdir', 'rename', 'rmdir', 'symlink', 'unlink'] as const;
const PROGRAMS = ['cp', 'e2fsck', 'mkfs.ext4', 'mount', 'sync', 'umount'];

/** Counts the steps down in a file, and cuts the power before the step at which that reaches 0. */
class Countdown {
  readonly #file: string;
  readonly #cut: string;

  constructor(t: Test, host: DataHost, keepsJournal: boolean) {
    this.#file = join(host.root, 'countdown');
    this.#cut = host.powerCut(keepsJournal);
    this.set(-1);
    const step = `left=$(($(cat ${this.#file}) - 1)); echo $left >${this.#file}; [ $left != 0 ] || { ${this.#cut}; }`;
    for (const name of PROGRAMS) host.precede(t, name, step);
    for (const name of CALLS) {
      const real = fs[name];
      t.capture(fs, name, (...args: unknown[]) => {
        this.set(this.#left - 1);
        if (this.#left === 0) this.cut();
        return Reflect.apply(real, fs, args);
      });
    }
  }

  get #left(): number {
    return Number(readFileSync(this.#file, 'utf8'));
  }

  get isOver(): boolean {
    return this.#left <= 0;
  }

  set(steps: number): void {
    writeFileSync(this.#file, String(steps));
  }

  cut(): void {
    execFileSync('sh', ['-ec', this.#cut], { env: toolEnvironment() });
  }
}

type Action = (host: DataHost) => Promise<void>;

const adopt: Action[] = BOTH.map((volume) => (host) => host.adopt(volume));
const release: Action[] = BOTH.map((volume) => (host) => host.release(volume));
const removeVolumes: Action[] = BOTH.map((volume) => (host) => host.store.remove(volume));
const startWithVolumes: Action = (host) => host.start(BOTH);
const startWithFiles: Action = (host) => host.start([]);

async function perform(host: DataHost, actions: readonly Action[]): Promise<void> {
  for (const action of actions) await action(host);
}

/** The guest runs on its volumes, and changes both. Returns the data that it leaves. */
async function runOnVolumes(host: DataHost): Promise<string> {
  await perform(host, [...adopt, startWithVolumes]);
  host.sh('echo newer | dd of=var.img conv=notrunc,fsync status=none; echo newer >persist/db/log');
  const data = host.data();
  await host.stop();
  return data;
}

interface Case {
  /** Returns the guest's data. */
  readonly prepare: (host: DataHost) => Promise<string>;
  /** What the host does until the log has the end of the transfer, and what it does then. */
  readonly transfer: readonly Action[];
  readonly afterwards: readonly Action[];
  /** What it does instead if the transfer fails, as when its lease has ended meanwhile. */
  readonly giveUp: readonly Action[];
}

const CASES: Readonly<Record<string, Case>> = {
  'taking over': {
    prepare: async (host) => host.data(),
    transfer: adopt,
    afterwards: [startWithVolumes],
    giveUp: [...removeVolumes, startWithFiles],
  },
  'giving back': {
    prepare: runOnVolumes,
    transfer: release,
    afterwards: [...removeVolumes, startWithFiles],
    giveUp: [startWithVolumes],
  },
};

/** Performs actions until the power fails. Returns those that had not succeeded by then. */
async function untilCut(host: DataHost, countdown: Countdown, actions: readonly Action[]): Promise<Action[]> {
  for (const [at, action] of actions.entries()) {
    await action(host).catch((error: unknown) => {
      if (!countdown.isOver) throw error;
    });
    if (countdown.isOver) return actions.slice(at);
  }
  return [];
}

const HOSTS: readonly (Disks & { keepsJournal: boolean })[] = [
  { vms: 'ext4', keepsJournal: false },
  { vms: 'xfs', pool: 'ext4', keepsJournal: true },
  { vms: 'ext4', pool: 'xfs', keepsJournal: false },
];

for (const { keepsJournal, ...disks } of HOSTS) {
  for (const [name, { prepare, transfer, afterwards, giveUp }] of Object.entries(CASES)) {
    await t.test(`${name} on ${Object.values(disks).join(' and ')}`, async (t) => {
      const host = await DataHost.create(t, disks);
      const countdown = new Countdown(t, host, keepsJournal);
      let step = 0;
      for (let isLast = false; !isLast;) {
        step += 1;
        await host.reset();
        const data = await prepare(host);
        countdown.set(step);
        const open = await untilCut(host, countdown, [...transfer, ...afterwards]);
        isLast = open.length === 0;
        if (isLast) countdown.cut();
        countdown.set(-1);
        await host.boot();
        // Every second transfer that was cut off is given up first, and then asked for again.
        if (open.length > afterwards.length && step % 2 === 0) {
          await perform(host, giveUp);
          t.equal(host.data(), data, `step ${step}: the old form is whole`);
          await host.stop();
          host.transfer += 1;
          await perform(host, [...transfer, ...afterwards]);
        } else await perform(host, isLast ? afterwards.slice(-1) : open);
        t.equal(host.data(), data, `step ${step}: the new form is whole`);
      }
      t.ok(step > 15, `${step} steps`);
    });
  }
}
