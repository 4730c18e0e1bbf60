/** The time from `vm start` until the guest is ready, beside the same runner without n3x. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdtemp, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { START_ARGUMENTS } from '@n3x/core/model/move/live';
import { ok, SLOW_MS } from '../e2e/backup-tools.ts';
import type { Cluster } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 5;
const READY = 'n3x-guest-ready';

async function bootByHand(runner: string, cwd: string): Promise<number> {
  const beganMs = performance.now();
  const child = spawn(join(runner, 'bin/microvm-run'), { cwd, timeout: SLOW_MS, killSignal: 'SIGKILL' });
  const ended = once(child, 'exit');
  try {
    let said = '';
    for await (const text of child.stdout) {
      said += text;
      if (said.includes(READY)) return performance.now() - beganMs;
    }
    throw new Error(`QEMU has ended before its guest was ready: ${said.slice(-200)}`);
  } finally {
    child.kill('SIGKILL');
    await ended;
  }
}

/** Boots the guest both ways in turn. Its first boot builds the runner, and does not count. */
export async function benchBoot(cluster: Cluster): Promise<Figure[]> {
  const host = cluster.host(0);
  await cluster.takesVms();
  await ok(host, `vm create web --memory 256M --net none --host ${host.name} --wait`);
  const home = join(host.stateDirectory, 'web');
  const runner = await readlink(join(home, 'current'));
  const cwd = await mkdtemp(join(cluster.directory, 'by-hand-'));
  await copyFile(join(home, START_ARGUMENTS), join(cwd, START_ARGUMENTS));
  const ours: number[] = [];
  const byHand: number[] = [];
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    await ok(host, 'vm stop web --wait');
    byHand.push(await bootByHand(runner, cwd));
    const beganMs = performance.now();
    await ok(host, 'vm start web --wait');
    ours.push(performance.now() - beganMs);
  }
  const seconds = (name: string, ms: number): Figure => ({ name, value: round(ms / 1_000, 2), unit: 's' });
  return [
    seconds('vm start --wait, until the guest is ready', median(ours)),
    seconds('the same guest in a QEMU without n3x', median(byHand)),
    seconds('what n3x adds, n3xctl included', median(ours) - median(byHand)),
  ];
}
