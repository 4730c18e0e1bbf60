/**
 * Replicas and backups of a folder in which a little has changed, beside plain rsync over ssh and plain restic. A real QEMU
 * has an image of the same VM, and is paused with it. The drivers run in this process, without the cluster. Needs root.
 */
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { save } from '@n3x/agent/backups/save';
import { sampleManifest, testBackups } from '@n3x/agent/backups/test-backups';
import { fetchSnapshot } from '@n3x/agent/drivers/storage/snapshots/snapshot-fetch';
import { loopDisk, tool } from '../compliance/pools/loop-disk.ts';
import { ViewHosts } from '../compliance/snapshots/view-hosts.ts';
import { must } from '../hosts/run-command.ts';
import { benchMib, copyPair, MIB, NO_JOURNAL, seconds } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { sshPipe } from './ssh-pipe.ts';
import { median, round } from './statistics.ts';

const FOLDER = { uid: 'v1-2', name: 'files', pool: 'default', sizeMib: 1, fsType: 'folder', writer: 0 } as const;

/** Perl programs that get the number of files, and a seed. */
const MANY = {
  fill: `for $n (0 .. $ARGV[0] - 1) { $d = int($n / 500); mkdir $d; open(F, ">", "$d/$n"); print F pack("N*", map { rand(2**32) } 0 .. rand(500)) }`,
  change: `srand($ARGV[1]); for (1 .. 200) { $n = int(rand($ARGV[0])); open(F, ">>", int($n / 500) . "/$n"); print F rand() }`,
};
const CHANGE_IN_PLACES = `srand($ARGV[1]); open(F, "+<", "large"); $blocks = (-s F) / 4096;
for (1 .. 200) { sysseek(F, int(rand($blocks)) * 4096, 0); syswrite(F, pack("N", rand(2**32)) x 1024) }`;

interface Case {
  readonly type: 'ext4' | 'btrfs';
  /** The number of small files, or else the size of the one large file. */
  readonly files?: number;
  readonly mib?: number;
}

function sh(script: string, ...args: string[]): Promise<unknown> {
  return must(['sh', '-ec', script, 'sh', ...args], { timeoutMs: 3_600_000 });
}

/** The peak of this process's resident memory in MiB while `work` runs. */
async function peakMib(work: () => Promise<unknown>): Promise<number> {
  let peak = 0;
  const timer = setInterval(() => {
    peak = Math.max(peak, process.memoryUsage.rss());
  }, 100);
  await work().finally(() => clearInterval(timer));
  return Math.round(peak / MIB);
}

async function measure({ type, files = 0, mib = 0 }: Case): Promise<Figure[]> {
  await using stack = new AsyncDisposableStack();
  const disk = await loopDisk(
    type,
    4_096 + 8 * mib + Math.ceil(files / 25),
    ...(type === 'ext4' ? ['-i', '4096'] : []),
  );
  stack.defer(() => disk.remove());
  await chmod(dirname(disk.path), 0o755);
  const hosts = await ViewHosts.create({ teardown: (end) => stack.defer(end) }, disk.path, disk.path);
  const { source, target } = hosts;
  await source.volumes.store.create(FOLDER);
  const folder = (await source.volumes.store.find(FOLDER))?.files ?? '';
  const perl = (program: string, seed = 0) =>
    sh('cd "$1"; perl -e "$2" "$3" "$4"', folder, program, `${files}`, `${seed}`);
  const random = 'openssl enc -aes-128-ctr -K 00 -iv 0 </dev/zero 2>/dev/null';
  await (files > 0 ? perl(MANY.fill) : sh(`${random} | head -c ${mib}M >"$1/large"`, folder));
  await hosts.start();
  const pair = stack.use(await copyPair(hosts.paths[0]));
  const { signal } = new AbortController();
  const volumes = [FOLDER, ...hosts.both];
  const laterRounds = files > 100_000 ? 1 : 3;
  const pauses: number[] = [];
  const takes: number[] = [];
  let last = 0;

  /** Takes the next snapshot, has it read, and drops the one before. */
  const withSnapshot = async (read: (id: string, base: string) => Promise<unknown>): Promise<void> => {
    const base = `s${last}`;
    const id = `s${++last}`;
    takes.push(await seconds(() => source.must({ type: 'take', id, vm: 'guest', volumes, mayStayView: true })));
    pauses.push((await source.observed(id))?.moment?.pausedMs ?? 0);
    await read(id, base);
    await source.must({ type: 'release', id });
    await source.must({ type: 'drop', id: base });
  };
  const replicate = () =>
    withSnapshot(async (id, base) => {
      const { store, snapshots } = target.volumes;
      const action = {
        id,
        compareMs: 100,
        volumes: volumes.map((one) => ({ ...one, base: { snapshot: base, uid: one.uid } })),
      };
      const folders = { store, spares: snapshots.spares };
      await fetchSnapshot({
        source: pair.source,
        images: snapshots,
        folders,
        journal: NO_JOURNAL,
        signal,
        isForMove: false,
        action,
      });
      await target.must({ type: 'drop', id: base });
    });
  const copy = join(disk.path, 'rsync');
  const shell = await sshPipe(dirname(disk.path));
  const rsync = () =>
    sh('rsync -aHAXS --numeric-ids --delete --rsh "$1" "host:$2/" "$3"; sync -f "$3"', shell, folder, copy);

  const key = join(disk.path, 'key');
  await writeFile(key, 'the key of a benchmark', { mode: 0o600 });
  const backups = testBackups(() => disk.path);
  const vault = { name: 'vault', settings: { repository: join(disk.path, 'vault'), keyFile: key } };
  await backups.restic(vault, signal).openOrCreate();
  await mkdir(join(disk.path, 'stage'));
  const work = {
    signal,
    images: source.volumes.snapshots,
    restic: () => backups.restic(vault, signal),
    stage: async () => join(disk.path, 'stage'),
    loop: () => ({ state: { table: () => new Map() } }),
    count: () => undefined,
    expect: () => undefined,
  };
  const backUp = () =>
    withSnapshot((id) => {
      const action = { target: vault, facts: { cluster: 'bench' }, snapshot: { id, parts: [FOLDER] } };
      return save(work as never, { ...action, manifest: { ...sampleManifest(1), volumes: [FOLDER] } } as never);
    });
  const plain = `restic --quiet --repo "$1/plain" --cache-dir "$1/cache" --password-file "$1/key"`;
  await sh(`${plain} init`, disk.path);
  const restic = () => sh(`${plain} backup "$2"`, disk.path, folder);

  const what = `${type}, ${files > 0 ? `${files.toLocaleString('en')} files` : `one file of ${mib} MiB`}`;
  /** The first round of each copies everything. The second one still lays out its trees. */
  const compare = async (name: string, aim: string, ours: () => Promise<unknown>, theirs: () => Promise<unknown>) => {
    const times: [number, number][] = [];
    for (let at = 0; at < 2 + laterRounds; at++) {
      await perl(files > 0 ? MANY.change : CHANGE_IN_PLACES, last);
      // Files that have changed within the last two seconds are copied twice.
      await sh('sync -f "$1"; sleep 2', folder);
      times.push([await seconds(ours), await seconds(theirs)]);
    }
    const ratio = (some: [number, number][]) => round(median(some.map(([one, other]) => one / other)), 2);
    return [
      { name: `${what}: first ${name}`, value: ratio(times.slice(0, 1)), unit: 'times', aim },
      { name: `${what}: later ${name}`, value: ratio(times.slice(2)), unit: 'times', aim },
      { name: `${what}: later ${name}, time`, value: round(median(times.slice(2).map(([one]) => one)), 2), unit: 's' },
    ];
  };
  const figures: Figure[] = [];
  const peak = await peakMib(async () => {
    figures.push(...(await compare('replica, to rsync', 'at most 1.2', replicate, rsync)));
    const replica = await (
      await target.volumes.snapshots.part({ snapshot: `s${last}`, uid: FOLDER.uid })
    )?.folder?.source();
    await tool('diff', '--recursive', '--brief', folder, replica?.path ?? '');
    figures.push(...(await compare('backup, to restic', 'at most 1.1', backUp, restic)));
  });
  const aim = type === 'btrfs' ? { aim: 'under 100' } : files === 100_000 && { aim: 'under 1000' };
  return [
    ...figures,
    { name: `${what}: pause`, value: Math.round(median(pauses)), unit: 'ms', ...aim },
    { name: `${what}: first snapshot, time`, value: round(takes[0] ?? 0, 2), unit: 's' },
    { name: `${what}: later snapshot, time`, value: round(median(takes), 2), unit: 's' },
    { name: `${what}: peak memory`, value: peak, unit: 'MiB' },
  ];
}

/** `N3X_BENCH_MIB` scales the measurements down from 4096. */
function scaled(): { mib: number; files: number } {
  const mib = benchMib(4_096);
  return { mib, files: Math.round((100_000 * mib) / 4_096) };
}

/** It needs 40 GiB on the disk, and takes 20 minutes. */
export async function benchFolders(): Promise<Figure[]> {
  const { mib, files } = scaled();
  return [
    ...(await measure({ type: 'ext4', files })),
    ...(await measure({ type: 'btrfs', files })),
    ...(await measure({ type: 'ext4', mib })),
  ];
}

/** It needs 45 GiB on the disk. */
export function benchMillionFiles(): Promise<Figure[]> {
  return measure({ type: 'ext4', files: 10 * scaled().files });
}
