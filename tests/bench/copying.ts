/**
 * Copies a volume between two hosts. Measures the speed compared with cp and rsync on the same disk, and the delay for
 * heartbeats: how long four bytes take to the other process and back.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { VolumeSource } from '@n3x/agent/drivers/storage/copy/copy-link';
import { copyVolume } from '@n3x/agent/drivers/storage/volumes/volume-copy';
import { testPort } from '@n3x/agent/transport/test-port';
import { tool } from '../compliance/pools/loop-disk.ts';
import { until } from '../e2e/until.ts';
import { benchMib, copyPair, fillVolume, MIB, seconds, storeIn, VOLUME } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { processCpuMs } from './process-cpu.ts';
import { median, quantile, round } from './statistics.ts';

/** Time in ms between two pings, like heartbeats. */
const PING_MS = 10;
/** The programs take turns, so that all meet the same load. */
const ROUNDS = 3;

/** Sends pings until told to end. Returns the times in ms. */
function ping(duplex: Duplex): { end(): Promise<number[]> } {
  const times: number[] = [];
  let ended = false;
  const run = async (): Promise<void> => {
    while (!ended) {
      const began = performance.now();
      duplex.write('ping');
      await once(duplex, 'data');
      times.push(performance.now() - began);
      await new Promise((resolve) => setTimeout(resolve, PING_MS));
    }
  };
  const running = run();
  return {
    async end() {
      ended = true;
      await running;
      return times;
    },
  };
}

/** An rsync daemon on loopback that offers one file. It does not encrypt. */
export async function rsyncDaemon(directory: string, image: string): Promise<{ url: string } & Disposable> {
  const port = await testPort();
  const config = join(directory, 'rsyncd.conf');
  const owner = `uid = ${process.getuid?.()}\ngid = ${process.getgid?.()}`;
  await writeFile(config, `use chroot = no\nreverse lookup = no\n${owner}\n[pool]\npath = ${dirname(image)}\n`);
  const options = ['--daemon', '--no-detach', '--address=127.0.0.1', `--port=${port}`, `--config=${config}`];
  const daemon = spawn('rsync', options, { stdio: 'ignore' });
  const url = `rsync://127.0.0.1:${port}/pool/volume.img`;
  await until('rsync listens', 60_000, () => tool('rsync', url).then(Boolean, () => false));
  return { url, [Symbol.dispose]: () => void daemon.kill() };
}

async function measure(directory: string, mib: number): Promise<Figure[]> {
  const image = await fillVolume(storeIn(join(directory, 'source')), mib);
  const store = storeIn(join(directory, 'target'));
  const plain = join(directory, 'plain');
  await using pair = await copyPair(join(directory, 'source'));
  using rsync = await rsyncDaemon(directory, image);
  const echo = await pair.openEcho();
  const quiet = ping(echo);
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  const without = await quiet.end();
  const copy = (source: VolumeSource) => () =>
    copyVolume({ store, source, volume: VOLUME, move: 1, signal: new AbortController().signal, onDurable: () => 0 });
  /** Each starts without a target, and ends when its copy is durable. */
  const timed = async (work: () => Promise<unknown>): Promise<number> => {
    await rm(plain, { force: true });
    await store.discard(VOLUME);
    return await seconds(work);
  };
  const cpuMs = (): number[] => [process.pid, pair.child.pid ?? process.pid].map(processCpuMs);
  const rounds: Record<'cp' | 'peer' | 'ours' | 'source' | 'target', number>[] = [];
  const during: number[] = [];
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    const cp = await timed(() => tool('cp', '--reflink=never', image, plain).then(() => tool('sync', plain)));
    const peer = await timed(() => tool('rsync', '--whole-file', '--fsync', rsync.url, plain));
    let used: number[] = [];
    const ours = await timed(async () => {
      const before = cpuMs();
      const busy = ping(echo);
      await copy(pair.source)();
      used = cpuMs().map((ms, at) => ((ms - (before[at] ?? 0)) / 1_000) * (1_024 / mib));
      void busy.end().then((times) => during.push(...times));
    });
    rounds.push({ cp, peer, ours, target: used[0] ?? 0, source: used[1] ?? 0 });
  }
  const residentMib = Math.round(process.memoryUsage().rss / MIB);
  echo.destroy();
  const [cp = 0, peer = 0, ours = 0, source = 0, target = 0] = (
    ['cp', 'peer', 'ours', 'source', 'target'] as const
  ).map((key) => median(rounds.map((one) => one[key])));
  return [
    { name: 'copy of a volume', value: round(mib / ours), unit: 'MiB/s' },
    { name: 'cp --reflink=never and sync', value: round(mib / cp), unit: 'MiB/s' },
    { name: 'rsync --fsync from its daemon', value: round(mib / peer), unit: 'MiB/s' },
    { name: 'speed relative to cp', value: round(cp / ours, 2), unit: '', aim: '0.5 or more' },
    { name: 'speed relative to rsync', value: round(peer / ours, 2), unit: '', aim: '2 or more' },
    { name: 'processor time of the source', value: round(source, 2), unit: 's/GiB' },
    { name: 'processor time of the target', value: round(target, 2), unit: 's/GiB' },
    { name: 'ping without a copy p50', value: round(quantile(without, 0.5), 2), unit: 'ms' },
    { name: 'ping without a copy p99', value: round(quantile(without, 0.99), 2), unit: 'ms' },
    { name: 'ping during a copy p50', value: round(quantile(during, 0.5), 2), unit: 'ms' },
    { name: 'ping during a copy p99', value: round(quantile(during, 0.99), 2), unit: 'ms', aim: 'under 50' },
    { name: 'ping during a copy, longest', value: round(Math.max(...during), 2), unit: 'ms' },
    { name: 'resident memory of the target after a copy', value: residentMib, unit: 'MiB' },
  ];
}

/** Runs the measurement with 1 GiB. Needs twice that on the disk. */
export async function benchCopying(): Promise<Figure[]> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-bench-copy-'));
  try {
    return await measure(directory, benchMib(1_024));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
