/** The power fails at each step of each move of a guest's data, on file systems that then lose what was not flushed. */
import { execFileSync } from 'node:child_process';
import { promises as fs, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import t, { type Test } from 'tap';
import { toolEnvironment } from '../../../base/exec.ts';
import { DataHost, type Disks } from './test-host.ts';
import { IMAGE, SHARE } from './test-wiki.ts';

t.setTimeout(1_800_000);

/** A step is a change of a directory by n3xd, or the start of one of these programs. */
const CALLS = ['link', 'mkdir', 'rename', 'rmdir', 'symlink', 'unlink'] as const;
const PROGRAMS = ['cp', 'rm', 'rsync', 'sync', 'touch'];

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

/** Where the guest has its image and its folder. */
interface Placing {
  readonly disks: Disks;
  readonly keepsJournal: boolean;
  readonly isOutside?: true;
  /** A script that makes the empty folder `persist` something that cannot be renamed, and one that does so after a boot. */
  readonly make?: string;
  readonly mount?: string;
}

const BIND = 'mount --bind ../bound persist';
const PLACINGS: Readonly<Record<string, Placing>> = {
  'on ext4': { disks: { vms: 'ext4' }, keepsJournal: false },
  'on XFS, with a pool on ext4': { disks: { vms: 'xfs', pool: 'ext4' }, keepsJournal: true },
  'outside on ext4, with a pool on XFS': { disks: { vms: 'ext4', pool: 'xfs' }, keepsJournal: false, isOutside: true },
  'in a subvolume': {
    disks: { vms: 'btrfs' },
    keepsJournal: false,
    isOutside: true,
    make: 'btrfs -q subvolume create persist',
  },
  'at a mount point': {
    disks: { vms: 'ext4' },
    keepsJournal: true,
    isOutside: true,
    make: `rm -rf ../bound; mkdir ../bound persist; ${BIND}`,
    mount: `cd vms/persist; ${BIND}`,
  },
};

async function perform(host: DataHost, actions: readonly Action[]): Promise<void> {
  for (const action of actions) await action(host);
}

interface Case {
  /** What the host does before the power may fail. The guest then changes its data, unless this is empty. */
  readonly prepare: readonly Action[];
  /** What the host does until the log has the end of the transfer, and what it does then. */
  readonly transfer: readonly Action[];
  readonly afterwards: readonly Action[];
  /** What it does instead if the transfer fails, as when its lease has ended meanwhile. */
  readonly giveUp: readonly Action[];
}

function casesOf(volumes: readonly AttachedVolume[]): Readonly<Record<string, Case>> {
  const each = (act: (host: DataHost, volume: AttachedVolume) => Promise<void>): Action[] =>
    volumes.map((volume) => (host) => act(host, volume));
  const adopt = each((host, volume) => host.adopt(volume));
  const remove = each((host, volume) => host.store.remove(volume));
  // The cluster has never counted these as created, so their data stays at its path.
  const forget = each(async (host, volume) => {
    host.store.vacates = () => false;
    await host.store.remove(volume).finally(() => Reflect.deleteProperty(host.store, 'vacates'));
  });
  const start: Action = (host) => host.start(volumes);
  const startWithFiles: Action = (host) => host.start([]);
  const running = [...adopt, start];
  return {
    'taking over': { prepare: [], transfer: adopt, afterwards: [start], giveUp: [...forget, startWithFiles] },
    'giving back': {
      prepare: running,
      transfer: each((host, volume) => host.release(volume)),
      afterwards: [...remove, startWithFiles],
      giveUp: [start],
    },
    'leaving and returning': {
      prepare: running,
      transfer: [(host) => host.leave()],
      afterwards: [start],
      giveUp: [start],
    },
  };
}

/** Makes the VM anew, and returns the data that its guest leaves. */
async function prepare(host: DataHost, { isOutside, make }: Placing, actions: readonly Action[]): Promise<string> {
  await host.reset();
  const at = isOutside ? host.outside : host.directory;
  if (isOutside) host.moveOutside();
  if (make !== undefined) host.sh(`mv persist old; ${make}; cp -aT old persist; rm -r old; sync -f .`, at);
  await perform(host, actions);
  if (actions.length > 0)
    host.sh('echo newer | dd of=var.img conv=notrunc,fsync status=none; echo newer >persist/db/log; sync -f .', at);
  return host.data(at);
}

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

for (const [where, placing] of Object.entries(PLACINGS)) {
  await t.test(where, async (t) => {
    const host = await DataHost.create(t, placing.disks);
    const countdown = new Countdown(t, host, placing.keepsJournal);
    const found = () => host.data(placing.isOutside ? host.outside : host.directory);
    for (const [name, one] of Object.entries(casesOf(placing.isOutside ? host.outsideVolumes : [IMAGE, SHARE]))) {
      const { transfer, afterwards, giveUp } = one;
      let step = 0;
      for (let isLast = false; !isLast;) {
        step += 1;
        const data = await prepare(host, placing, one.prepare);
        countdown.set(step);
        const open = await untilCut(host, countdown, [...transfer, ...afterwards]);
        isLast = open.length === 0;
        if (isLast) countdown.cut();
        countdown.set(-1);
        await host.boot(placing.mount);
        // Every second transfer that was cut off is given up first, and then asked for again.
        if (open.length > afterwards.length && step % 2 === 0) {
          await perform(host, giveUp);
          t.equal(found(), data, `${name}, step ${step}: the old form is whole`);
          await host.stop();
          host.transfer += 1;
          await perform(host, [...transfer, ...afterwards]);
        } else await perform(host, isLast ? afterwards.slice(-1) : open);
        t.equal(found(), data, `${name}, step ${step}: the new form is whole`);
      }
      t.ok(step > 10, `${name} has ${step} steps`);
    }
  });
}
