/** A cluster on a bad day: a host has died, a VM fails to build, another is pending, and a host has returned from a rollout. */

import { join } from 'node:path';
import { until } from '../e2e/until.ts';
import { Container } from '../hosts/container.ts';
import type { Lab } from '../hosts/lab.ts';
import { ROLLOUT_MS } from '../hosts/rollout.ts';

/** The lab that it needs. */
export const LAB = { hosts: 4, nixos: true, configuration: '[capacity]\nvcpu = 8\nmemory = "2G"' };

const GUEST = '--no-ssh --ready-timeout 10m';
const COMMANDS = [
  'host set n1 --zone east',
  'host set n2 --zone east',
  'host set n3 --zone west',
  'host set n4 --zone west',
  'cluster set lease-ttl=30s',
  'project create shop vcpu=2..8 memory=2G disk=1G vms=10',
  'network create lan --ipv4 10.20.0.0/24 --gateway 10.20.0.1',
  `vm create shop.db --memory 512M --volume data:64M:/data --net tap,network=lan --host n2 --label tier=data ${GUEST}`,
  `vm create mail --memory 256M --volume spool:32M:/spool --host n4 ${GUEST}`,
  `vm create web --memory 192M --replicas 2 ${GUEST}`,
  `vm create staging --memory 384M --net tap,network=lan --no-start ${GUEST}`,
  'vm create wiki --flake path:/srv/wiki --memory 256M --host n3',
  `vm create analytics --memory 1400M --zone west ${GUEST}`,
  'lock acquire backup --holder cron@n1 --reason nightly --ttl 1h',
  'token create',
];

/** Brings a new lab into that state. Returns the socket of its first host. */
export async function stageBadDay(lab: Lab): Promise<string> {
  await lab.form();
  const n1 = lab.host('n1');
  const ctl = (line: string) => n1.must(['n3xctl', '--timeout', '10m', ...line.split(' ')], { timeoutMs: ROLLOUT_MS });
  const reaches = (name: string, phase: string) =>
    until(
      `${name} is ${phase}`,
      ROLLOUT_MS,
      async () => (await n1.ask<{ phase: string }>(`/v1/vms/${name}`)).phase === phase,
    );
  for (const host of lab.hosts)
    await host.write({ 'srv/wiki/flake.nix': '{ outputs = _: { nixosConfigurations.wiki = mediawiki; }; }\n' });
  for (const line of COMMANDS) await ctl(line);
  for (const name of ['shop.db', 'mail', 'web-0', 'web-1']) await reaches(name, 'running');
  await ctl('vm update shop.db --vcpu 2 --memory 640M --wait');
  const flake = await lab.configuration('winter', { label: 'winter' }, { n3: { faults: ['unit-fails'] } });
  await ctl(`rollout start --name winter --flake ${flake} --soak 1s n1 n2 n3`);
  await until(
    'the rollout pauses or ends',
    ROLLOUT_MS,
    async () => (await n1.ask<{ state: string }>('/v1/rollouts/winter')).state !== 'running',
  );
  await lab.host('n4').crash();
  await reaches('mail', 'lost');
  return join('/proc', String(await new Container('n1', lab.place).process()), 'root', 'run/n3x/n3xd.sock');
}
