/** The part of mirrors.ts that runs within its machine, and formats its disks. Prints the figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import { type Exec, exec as run } from '@n3x/agent/base/exec';
import { DRBD_DIRECTORY, DrbdEngine } from '@n3x/agent/drivers/storage/mirrors/drbd-engine';
import { sh, until } from '../hosts/machine/mirrors/faults/shell.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const SIZE_MIB = 128;
const ROUNDS = 7;
const LOADS = [
  { name: 'synced writes of 4 KiB', options: 'bs=4k count=500 oflag=direct,dsync', amount: 500, unit: 'writes/s' },
  { name: 'sequential writes', options: 'bs=4M count=32 oflag=direct conv=fsync', amount: SIZE_MIB, unit: 'MiB/s' },
] as const;

/** In one kernel the ends need two names, and still one secret. */
const exec: Exec = async (argv, options) => {
  if (argv[0] === 'drbdadm') await sh(`sed -i 's/shared-secret .*/shared-secret "s";/' ${DRBD_DIRECTORY}/*.res`);
  return await run(argv, options);
};

function isConnected(minor: number): boolean {
  return readFileSync('/proc/drbd', 'utf8').includes(`${minor}: cs:Connected`);
}

async function byN3x(fileSystem: string, disks: readonly string[], first: number): Promise<string> {
  const ends = [];
  for (const [node, disk] of disks.entries()) {
    const path = `/${disk}`;
    const mkfs = fileSystem === 'ext4' ? 'mkfs.ext4 -b 4096 -E lazy_itable_init=0,lazy_journal_init=0' : 'mkfs.xfs';
    await sh(`${mkfs} -q /dev/${disk}; mkdir ${path}; mount -t ${fileSystem} /dev/${disk} ${path}`);
    const mirror = { name: `n3x-00000000-${first + node}`, sizeMib: SIZE_MIB, pool: 'safe', engine: 'drbd' } as const;
    const addresses = { address: `127.0.0.${node + 1}`, peerAddress: `127.0.0.${2 - node}` };
    const setup = { minor: first + node, port: 5800 + first, pairedAt: 1, node, ...addresses };
    const engine = new DrbdEngine({ path, exec, checkPool: async () => undefined });
    await engine.act({ type: 'setUp', mirror, setup });
    ends.push({ engine, mirror });
  }
  await until('the ends connect', () => isConnected(first));
  for (const { engine, mirror } of ends.slice(0, 1)) {
    await engine.act({ type: 'begin', mirror });
    await engine.act({ type: 'open', mirror, epoch: 1, isNew: true });
  }
  return `/dev/drbd${first}`;
}

async function byHand(disks: readonly string[]): Promise<string> {
  for (const [node, disk] of disks.entries()) {
    const text = `resource hand${node} { device minor ${100 + node}; disk /dev/${disk}; meta-disk internal; net { protocol C; }
      on host { address 127.0.0.${node + 1}:7700; } on peer${node} { address 127.0.0.${2 - node}:7700; } }`;
    writeFileSync(`${DRBD_DIRECTORY}/hand${node}.res`, text);
    await sh(`drbdadm create-md --force hand${node}; drbdadm up hand${node}`);
  }
  await until('the ends connect', () => isConnected(100));
  await sh('drbdadm new-current-uuid --clear-bitmap hand0/0; drbdadm primary hand0');
  return '/dev/drbd100';
}

/** The time that `dd` itself reports. */
async function seconds(device: string, options: string): Promise<number> {
  return Number(/copied, (\S+) s/.exec(await sh(`/tools/dd if=/dev/zero of=${device} ${options} 2>&1`))?.[1]);
}

/** The writes and the flushes that a disk has completed. */
function requestsOf(disk: string): { writes: number; flushes: number } {
  const fields = readFileSync(`/sys/block/${disk}/stat`, 'utf8').trim().split(/\s+/).map(Number);
  return { writes: fields[4] ?? 0, flushes: fields[15] ?? 0 };
}

const pools = { ext4: await byN3x('ext4', ['vda', 'vdb'], 2000), XFS: await byN3x('xfs', ['vdc', 'vdd'], 2002) };
const hand = await byHand(['vde', 'vdf']);
const devices = [hand, ...Object.values(pools)];
for (const device of devices) await seconds(device, LOADS[1].options);
const figures: Figure[] = [];
for (const { name, options, amount, unit } of LOADS) {
  const rates = new Map(devices.map((device) => [device, [] as number[]]));
  for (let turn = 0; turn < ROUNDS; turn++)
    for (const device of devices) rates.get(device)?.push(amount / (await seconds(device, options)));
  const rateOf = (device: string) => median(rates.get(device) ?? []);
  figures.push({ name: `${name}, DRBD on block devices`, value: round(rateOf(hand)), unit });
  for (const [pool, device] of Object.entries(pools))
    figures.push({
      name: `${name}, a mirror on ${pool}`,
      value: round(rateOf(device) / rateOf(hand), 2),
      unit: 'times that',
      aim: 'at least 0.8',
    });
}
for (const [name, device, disk] of [
  ['DRBD on block devices', hand, 'vde'],
  ['a mirror on ext4', pools.ext4, 'vda'],
  ['a mirror on XFS', pools.XFS, 'vdc'],
] as const) {
  const [{ options, amount }] = LOADS;
  const before = requestsOf(disk);
  await seconds(device, options);
  const after = requestsOf(disk);
  for (const kind of ['writes', 'flushes'] as const) {
    const value = round((after[kind] - before[kind]) / amount);
    figures.push({ name: `${kind} of the primary's disk for each synced write, ${name}`, value, unit: '' });
  }
}
process.stdout.write(JSON.stringify(figures));
