/** Network and disk of a guest with KVM, beside a plain QEMU with the options of Proxmox. All run in one emulated machine. */

import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import { FIRST_HARDWARE } from '@n3x/core/model/vm/hardware-revision';
import type { Files } from '../hosts/host-root.ts';
import { BareMachine, machineOf, runnerOf } from '../hosts/machine/kvm/bare-machine.ts';
import type { Shell } from '../hosts/machine/kvm/shell.ts';
import type { Figure } from './figure.ts';
import { median, quantile, round } from './statistics.ts';
import { proxmoxRunner } from './systems/proxmox-runner.ts';

const ROUNDS = Number(process.env['N3X_BENCH_ROUNDS'] ?? 15);
const DISK_MIB = 256;
/** Linux sizes its packets by the rate so far. On fast links they have 64 KiB, but here they would often stay small. */
const LARGE_PACKETS = 'echo 44 >/proc/sys/net/ipv4/tcp_min_tso_segs';

interface Guest {
  readonly shell: Shell;
  readonly hostAddress: string;
}

async function tcp({ shell, hostAddress }: Guest, direction: string): Promise<number> {
  const line = await shell.ask(`/tools/iperf3 -c ${hostAddress} -t 1 -i 0 -f k ${direction} | grep receiver`);
  return Number(/([\d.]+) Kbits/.exec(line)?.[1]) / 1_000;
}

async function writes({ shell }: Guest, bytes: number, sync: 'each' | 'end'): Promise<number> {
  return Number(await shell.ask(`/tools/write-disk /dev/vdb ${bytes} 1 ${sync}`));
}

const WORKLOADS = [
  { name: 'TCP from the guest', unit: 'Mbit/s', measure: (guest: Guest) => tcp(guest, '') },
  { name: 'TCP to the guest', unit: 'Mbit/s', measure: (guest: Guest) => tcp(guest, '--reverse') },
  { name: 'synced writes of 4 KiB', unit: '/s', measure: (guest: Guest) => writes(guest, 4_096, 'each') },
  { name: 'sequential writes of 1 MiB', unit: 'MiB/s', measure: (guest: Guest) => writes(guest, 1_048_576, 'end') },
];

async function boot(bare: BareMachine, name: string, subnet: number, runner: Files): Promise<Guest> {
  const hostAddress = `10.78.${subnet}.1`;
  const prepare = `fallocate -l ${DISK_MIB}M data.img; dd if=/dev/zero of=data.img bs=4M count=${DISK_MIB / 4} oflag=direct conv=notrunc
    ip address add ${hostAddress}/24 dev ${name}; iperf3 --server --daemon --interval 0 --bind ${hostAddress}`;
  const shell = await bare.boot(name, runner, prepare);
  await shell.ask(`ip address add 10.78.${subnet}.2/24 dev eth0 && ${LARGE_PACKETS}`);
  return { shell, hostAddress };
}

/** The results of each guest. Each round begins with another guest, and the first round only warms up. */
async function takeTurns(guests: readonly Guest[], measure: (guest: Guest) => Promise<number>): Promise<number[][]> {
  const results = new Map<Guest, number[]>(guests.map((guest) => [guest, []]));
  for (let turn = 0; turn <= ROUNDS; turn += 1) {
    const first = turn % guests.length;
    for (const guest of [...guests.slice(first), ...guests.slice(0, first)])
      results.get(guest)?.push(await measure(guest));
  }
  return [...results.values()].map((values) => values.slice(1));
}

function figuresOf(name: string, unit: string, [n3x = [], proxmox = [], old = []]: readonly number[][]): Figure[] {
  const ratios = (values: readonly number[]) => values.map((value, at) => value / (proxmox[at] ?? Number.NaN));
  const against = `${name} against Proxmox's options`;
  return [
    { name, value: round(median(n3x), 0), unit },
    { name: `${name}, Proxmox's options`, value: round(median(proxmox), 0), unit },
    { name: `${name}, old runner`, value: round(median(old), 0), unit },
    { name: against, value: round(median(ratios(n3x)), 2), unit: 'x', aim: 'at least 0.95' },
    { name: `${against}, lower quartile`, value: round(quantile(ratios(n3x), 0.25), 2), unit: 'x' },
    { name: `${against}, upper quartile`, value: round(quantile(ratios(n3x), 0.75), 2), unit: 'x' },
    { name: `${against}, old runner`, value: round(median(ratios(old)), 2), unit: 'x' },
  ];
}

/** Runs the measurement. Needs root. */
export async function benchGuests(): Promise<Figure[]> {
  const bare = await BareMachine.start();
  try {
    await bare.sh(LARGE_PACKETS);
    const wanted = { disks: ['data'], hasTap: true };
    const old = runnerOf({ ...machineOf('old', wanted), hardware: FIRST_HARDWARE });
    const guests = [
      await boot(bare, 'n3x', 1, runnerOf(machineOf('n3x', wanted))),
      await boot(bare, 'proxmox', 2, proxmoxRunner('proxmox')),
      await boot(bare, 'old', 3, { ...old, [START_ARGUMENTS]: '' }),
    ];
    const figures: Figure[] = [];
    for (const { name, unit, measure } of WORKLOADS)
      figures.push(...figuresOf(name, unit, await takeTurns(guests, measure)));
    return figures;
  } finally {
    await bare.lab.destroy();
  }
}
