/** How long short commands of n3xctl take, beside a Node that runs an empty file. */
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { createVms, N3XCTL } from './list.ts';
import { median, round } from './statistics.ts';

const VMS = 10;
const ROUNDS = Number(process.env['BENCH_ROUNDS'] ?? 41);
const EMPTY = 'an empty Node';
const AIM = 'under 2.5';

/** Each command, a text that it must print, and its aim. */
const COMMANDS = [
  { name: `vm list with ${VMS} VMs`, args: ['vm', 'list'], prints: 'vm-9', aim: AIM },
  { name: "completion of a VM's name", args: ['__complete', '--', 'vm', 'show', ''], prints: 'vm-9', aim: AIM },
  { name: 'completion of a noun', args: ['__complete', '--', ''], prints: 'volume', aim: AIM },
  { name: 'vm show', args: ['vm', 'show', 'vm-9'], prints: 'vm-9' },
  { name: 'host list', args: ['host', 'list'], prints: 'n1' },
  { name: '--help', args: ['--help'], prints: 'volume' },
];

export async function benchStartUp(): Promise<Figure[]> {
  const cluster = await Cluster.formed(1);
  try {
    const { socket } = cluster.host(0);
    await createVms(socket, VMS);
    const empty = join(cluster.directory, 'empty.mjs');
    await writeFile(empty, '');
    // As where it is installed, n3xctl does not compare its bundle with the sources.
    const env = { HOME: cluster.directory, N3X_SOCKET: socket, N3X_SOURCES: '0' };
    const times = new Map<string, number[]>();
    const time = (name: string, args: readonly string[], prints: string): void => {
      const beganMs = performance.now();
      const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' });
      times.getOrInsert(name, []).push(performance.now() - beganMs);
      if (status !== 0 || !stdout.includes(prints)) throw new Error(`${name} has printed ${stdout}${stderr}`);
    };
    // Alternate, so that other work on the machine affects all of them.
    for (let turn = 0; turn < ROUNDS; turn++) {
      time(EMPTY, [empty], '');
      for (const { name, args, prints } of COMMANDS) time(name, [N3XCTL, ...args], prints);
    }
    const msOf = (name: string) => median(times.get(name) ?? []);
    return [
      { name: EMPTY, value: round(msOf(EMPTY)), unit: 'ms' },
      ...COMMANDS.flatMap(({ name, aim }) => [
        { name, value: round(msOf(name)), unit: 'ms' },
        { name: `${name}, relative to Node`, value: round(msOf(name) / msOf(EMPTY), 2), unit: '', ...(aim && { aim }) },
      ]),
    ];
  } finally {
    await cluster.destroy();
  }
}
