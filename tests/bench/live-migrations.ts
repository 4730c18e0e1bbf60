/** Live migrations between real daemons, beside two QEMUs with the same runner that migrate directly over TCP. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, readlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import {
  drivesToCopy,
  enableCapabilities,
  openMoveSocket,
  pollMigration,
  reaches,
} from '@n3x/agent/drivers/vm/live/qemu';
import { testPort } from '@n3x/agent/transport/test-port';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import { tool } from '../compliance/pools/loop-disk.ts';
import { ok, SLOW_MS } from '../e2e/backup-tools.ts';
import { Cluster, until } from '../e2e/cluster.ts';
import { MIB } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 3;
const SIZES_MIB = [100, 1000];
/** MiB per second: in effect no limit, and what a link of 1 Gbit/s carries. */
const LIMITS = { 'without a limit': 1_048_576, 'limited to 112 MiB/s': 112 };

const PHASES = {
  disksMs: 'copying the disk',
  betweenMs: 'until the memory begins',
  memoryMs: 'copying the memory',
  detachMs: 'ending the mirror, in the pause',
} as const;

type Times = Readonly<Record<'wholeMs' | 'pauseMs' | keyof typeof PHASES, number>>;

/** The time in ms of the next event with this name, by QEMU's clock. */
async function eventMs(watch: Qmp, name: string): Promise<number> {
  const { timestamp } = await watch.event(name);
  return timestamp.seconds * 1_000 + timestamp.microseconds / 1_000;
}

async function watchIn(directory: string): Promise<Qmp> {
  return await until('QEMU listens', SLOW_MS, () =>
    Qmp.open({ path: join(directory, 'watch.sock'), pid: process.pid }, SLOW_MS),
  );
}

/** From the start of the first mirror until the guest goes on, by the events of both QEMUs. */
async function timed(from: string, to: string, move: () => Promise<unknown>): Promise<Times> {
  const source = await watchIn(from);
  const [target] = await Promise.all([watchIn(to), move()]);
  const beganMs = await eventMs(source, 'JOB_STATUS_CHANGE');
  const readyMs = await eventMs(source, 'BLOCK_JOB_READY');
  const migratesMs = await eventMs(source, 'MIGRATION');
  const stoppedMs = await eventMs(source, 'STOP');
  const detachedMs = await eventMs(source, 'BLOCK_JOB_COMPLETED');
  const resumedMs = await eventMs(target, 'RESUME');
  for (const watch of [source, target]) watch.close();
  return {
    wholeMs: resumedMs - beganMs,
    pauseMs: resumedMs - stoppedMs,
    disksMs: readyMs - beganMs,
    betweenMs: migratesMs - readyMs,
    memoryMs: stoppedMs - migratesMs,
    detachMs: detachedMs - stoppedMs,
  };
}

async function migrate(source: Qmp, target: Qmp, speed: number): Promise<void> {
  const disks = { host: '127.0.0.1', port: String(await testPort()) };
  const uri = `tcp:127.0.0.1:${await testPort()}`;
  const [drive] = await drivesToCopy(target, [{ name: 'bulk' }]);
  if (drive === undefined) throw new Error('the guest has no drive');
  await enableCapabilities(target, 'late-block-activate');
  await target.execute('nbd-server-start', { addr: { type: 'inet', data: disks } });
  await target.execute('block-export-add', {
    type: 'nbd',
    id: 'e',
    'node-name': drive.node,
    name: 'e',
    writable: true,
  });
  await target.execute('migrate-incoming', { uri });
  await enableCapabilities(source, 'pause-before-switchover');
  await source.execute('blockdev-add', {
    driver: 'nbd',
    'node-name': 'e',
    export: 'e',
    server: { type: 'inet', ...disks },
  });
  await source.execute('blockdev-mirror', { 'job-id': 'j', device: drive.device, target: 'e', sync: 'full', speed });
  await source.event('BLOCK_JOB_READY', SLOW_MS);
  await source.execute('migrate-set-parameters', { 'max-bandwidth': speed, 'downtime-limit': 50 });
  await source.execute('migrate', { uri });
  await pollMigration(source, reaches('pre-switchover'));
  await source.execute('block-job-cancel', { device: 'j' });
  while (JSON.stringify(await source.execute('query-block-jobs')) !== '[]');
  await source.execute('migrate-continue', { state: 'pre-switchover' });
  await pollMigration(target, reaches('completed'), 5);
  await target.execute('nbd-server-stop');
  await target.execute('cont');
}

async function withData(dataMib: number): Promise<Figure[]> {
  const cluster = await Cluster.create(3, 'linux');
  const ends: (() => void)[] = [];
  try {
    await cluster.form();
    await cluster.takesVms();
    const module = join(cluster.directory, 'watch.nix');
    const first = cluster.host(0);
    await writeFile(module, '{ microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }');
    await ok(
      first,
      `vm create db --memory 256M --net none --module ${module} --volume name=bulk,size=${dataMib}M --wait`,
    );
    const { hostName } = await first.json<{ hostName: string }>(['vm', 'show', 'db']);
    let at = cluster.hosts.findIndex(({ name }) => name === hostName);
    const home = () => join(cluster.host(at % 3).stateDirectory, 'db');
    const runner = await readlink(join(home(), 'current'));
    const words = await readFile(join(home(), START_ARGUMENTS), 'utf8');
    const data = randomBytes(dataMib * MIB);
    // The guest does not mount this volume.
    await writeFile(join(home(), 'bulk.img'), data, { flag: 'r+' });
    const start = async (isReceiver: boolean) => {
      const cwd = await mkdtemp(join(cluster.directory, 'direct-'));
      await writeFile(join(cwd, START_ARGUMENTS), `${words.trim()}${isReceiver ? ' -S -incoming defer' : ''}\n`);
      await writeFile(join(cwd, 'bulk.img'), isReceiver ? '' : data);
      await truncate(join(cwd, 'bulk.img'), data.length);
      const child = spawn(join(runner, 'bin/microvm-run'), { cwd, env: { N3X_KVM: 'no', ...process.env } });
      const end = (): void => void child.kill('SIGKILL');
      ends.push(end);
      let said = '';
      child.stdout.on('data', (text) => (said += text));
      await until('the guest is ready', SLOW_MS, async () => isReceiver || said.includes('n3x-guest-ready'));
      return { cwd, end, qemu: await openMoveSocket({ name: 'db', pid: child.pid ?? 0 }) };
    };
    let source = await start(false);
    const figures: Figure[] = [];
    for (const [limited, limit] of Object.entries(LIMITS)) {
      const how = `${dataMib} MiB ${limited}`;
      const ours: Times[] = [];
      const theirs: Times[] = [];
      for (let turn = 0; turn < ROUNDS; turn += 1) {
        const target = await start(true);
        await tool('sync');
        theirs.push(await timed(source.cwd, target.cwd, () => migrate(source.qemu, target.qemu, limit * MIB)));
        source.end();
        source = target;
        const from = home();
        const { name } = cluster.host(++at % 3);
        await tool('sync');
        ours.push(
          await timed(from, home(), () => ok(first, `vm migrate db --live --to ${name} --bandwidth ${limit}M --wait`)),
        );
      }
      const of = (all: readonly Times[], what: keyof Times) => median(all.map((one) => one[what]));
      const longerMs = of(ours, 'pauseMs') - of(theirs, 'pauseMs');
      const ratio = of(theirs, 'wholeMs') / of(ours, 'wholeMs');
      figures.push(
        { name: `transfer, ${how}`, value: round(of(ours, 'wholeMs') / 1000), unit: 's' },
        { name: `speed relative to direct QEMUs, ${how}`, value: round(ratio, 2), unit: '', aim: 'at least 0.95' },
        { name: `pause, ${how}`, value: round(of(ours, 'pauseMs'), 0), unit: 'ms' },
        { name: `extra pause over direct QEMUs, ${how}`, value: round(longerMs, 0), unit: 'ms', aim: 'at most 30' },
      );
      for (const [phase, what] of Object.entries(PHASES) as [keyof Times, string][]) {
        figures.push(
          { name: `${how}: ${what}`, value: round(of(ours, phase), 0), unit: 'ms' },
          { name: `${how}: ${what}, direct`, value: round(of(theirs, phase), 0), unit: 'ms' },
        );
      }
    }
    return figures;
  } finally {
    for (const end of ends) end();
    await cluster.destroy();
  }
}

export async function benchLiveMigrations(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const dataMib of SIZES_MIB) figures.push(...(await withData(dataMib)));
  return figures;
}
