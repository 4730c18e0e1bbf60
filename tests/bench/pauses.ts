/** How long a guest is paused for a snapshot in a pool on ext4. */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SAFE_START_MAJOR } from '@n3x/agent/drivers/guests/disk-mirrors';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import { loopDisk } from '../compliance/pools/loop-disk.ts';
import { consoleOf, GUEST_FLAGS, items, ok, SLOW_MS } from '../e2e/backup-tools.ts';
import { Cluster, until } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 5;
const DATA_MIB = 128;

/** The time in ms of the next event with this name, by QEMU's clock. */
export async function eventMs(watch: Qmp, name: string): Promise<number> {
  const { timestamp } = await watch.event(name);
  return timestamp.seconds * 1_000 + timestamp.microseconds / 1_000;
}

/** Runs the measurement in a loop file. Needs root. */
export async function benchPauses(): Promise<Figure[]> {
  const disk = await loopDisk('ext4', 2_048);
  const cluster = await Cluster.create(1, 'linux');
  let watch: Qmp | undefined;
  try {
    const host = cluster.host(0);
    await host.configure(`[[pools]]\nname = "default"\npath = "${disk.path}"\nreserve = "1M"\n`);
    await cluster.form();
    const module = join(cluster.directory, 'writer.nix');
    await writeFile(
      module,
      `{ microvm.kernelParams = [ "tiny.write" ];
       microvm.qemu.extraArgs = [ "-qmp" "unix:watch.sock,server=on,wait=off" ]; }`,
    );
    const volumes = '--volume one:64M:/one --volume two:64M:/two --volume name=bulk,size=256M';
    await ok(host, `vm create db ${GUEST_FLAGS} --module ${module} ${volumes}`);
    await until('the guest writes', SLOW_MS, async () => /writes to its volumes/.test(await consoleOf(host, 'db')));
    // The guest does not mount this volume.
    const bulk = (await items<{ uid: string; name: string }>(host, 'volume list')).find(({ name }) => name === 'bulk');
    await writeFile(join(disk.path, bulk?.uid ?? '', 'volume.img'), randomBytes(DATA_MIB * 1_048_576), { flag: 'r+' });
    watch = await Qmp.open({ path: join(host.stateDirectory, 'db/watch.sock'), pid: process.pid }, SLOW_MS);
    // An older QEMU also pauses at the start of a copy. The longer pause counts.
    const count = (await watch.execute('query-version')).qemu.major >= SAFE_START_MAJOR ? 1 : 2;
    const pauses: number[] = [];
    for (let turn = 0; turn < ROUNDS; turn += 1) {
      await ok(host, `vm snapshot db turn-${turn} --wait`);
      const each: number[] = [];
      while (each.length < count) {
        const stoppedMs = await eventMs(watch, 'STOP');
        each.push((await eventMs(watch, 'RESUME')) - stoppedMs);
      }
      pauses.push(Math.max(...each));
    }
    const name = 'pause of a guest for a snapshot';
    return [
      { name, value: round(median(pauses)), unit: 'ms', aim: 'under 100' },
      { name: `${name}, longest`, value: round(Math.max(...pauses)), unit: 'ms' },
    ];
  } finally {
    watch?.close();
    await cluster.destroy();
    await disk.remove();
  }
}
