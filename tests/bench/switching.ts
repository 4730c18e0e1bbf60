/** An update of one service, by a switch in place and by a reboot of the same guest. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readRunnerFiles } from '@n3x/agent/drivers/microvm/runner';
import { systemToSwitchTo } from '@n3x/core/guest/runner-difference';
import { inGuest, writeSystem } from '../debian/like-nixos.ts';
import { type Cluster, type Host, until } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 3;
const SLOW_MS = 600_000;

function ok(host: Host, line: string): Promise<string> {
  return host.ok(line.split(' '), { timeoutMs: SLOW_MS });
}

/** The time in ms from the end of the build until the update is over. */
async function timeUpdate(host: Host, version: string, flag: string): Promise<number> {
  const before = await host.vm('web');
  await ok(host, `vm update web --module ${await writeSystem(host.directory, { version })} ${flag}`);
  await until(
    'it is built',
    SLOW_MS,
    async () => (await host.vm('web')).status.currentRunner !== before.status.currentRunner,
  );
  const beganMs = performance.now();
  const after = await until('it has proved itself', SLOW_MS, async () => {
    const vm = await host.vm('web');
    return vm.revision?.state === 'ready' && vm.status.switching === undefined && vm;
  });
  const tookMs = performance.now() - beganMs;
  if ((await inGuest(after, 'cat /run/app/version')) !== version) throw new Error(`the guest does not run ${version}`);
  if ((after.status.pid === before.status.pid) !== (flag === '--switch')) throw new Error(`${flag} took the other way`);
  return tookMs;
}

async function storePaths(host: Host): Promise<number> {
  return Number(await inGuest(await host.vm('web'), 'ls /nix/store | wc -l'));
}

/** Updates the guest both ways in turn. */
export async function benchSwitching(cluster: Cluster): Promise<Figure[]> {
  const host = cluster.host(0);
  const first = await writeSystem(host.directory, { version: 'first' });
  await ok(
    host,
    `vm create web --memory 512M --net none --no-ssh --host ${host.name} --module ${first} --wait --timeout 10m`,
  );
  await until('it has listed its units', SLOW_MS, async () => (await host.vm('web')).status.failedUnits?.length === 1);
  const reboots: number[] = [];
  const switches: number[] = [];
  let gained = 0;
  for (let turn = 0; turn < ROUNDS; turn += 1) {
    reboots.push(await timeUpdate(host, `reboot-${turn}`, '--no-switch'));
    const had = await storePaths(host);
    switches.push(await timeUpdate(host, `switch-${turn}`, '--switch'));
    gained = (await storePaths(host)) - had;
  }
  const line = (await host.log()).split('\n').findLast((one) => one.includes('microvm.switchSent'));
  const sent: { paths: number; sentBytes: number } = JSON.parse(line ?? '');
  const files = await readRunnerFiles(join(host.stateDirectory, 'web/current'));
  const system = systemToSwitchTo(files, files);
  const { size } = await stat(typeof system === 'string' ? '' : (system.storeDisk ?? ''));
  return [
    {
      name: 'a switch, relative to a reboot',
      value: round(median(switches) / median(reboots), 2),
      unit: '',
      aim: 'under 0.33',
    },
    { name: 'a switch', value: round(median(switches) / 1_000, 1), unit: 's' },
    { name: 'a reboot', value: round(median(reboots) / 1_000, 1), unit: 's' },
    {
      name: 'store paths sent, relative to those that the guest lacked',
      value: round(sent.paths / gained, 2),
      unit: '',
      aim: '1',
    },
    { name: 'bytes sent, relative to the store disk', value: round(sent.sentBytes / size, 3), unit: '' },
  ];
}
