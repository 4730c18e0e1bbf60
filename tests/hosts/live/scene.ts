/** Three hosts on a home network, for guests that migrate live. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import type { Test } from 'tap';
import type { Release } from '../../e2e/released.ts';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';
import { startRouter, withBridge } from '../networks/home-lab.ts';
import { installRelease } from '../released.ts';
import { run } from '../run-command.ts';
import { Login } from './login.ts';

/** Longest wait for anything, in ms. */
export const PATIENCE_MS = 400_000;

/** Makes the lab, and the guest `db` with a volume. The hosts run `release` or this build. All of it ends with the test. */
export async function startScene(t: Test, nixos = false, release?: Release) {
  const lab = await Lab.start({
    nixos,
    files: { n1: await withBridge(1), n2: await withBridge(2), n3: await withBridge(3) },
  });
  const logins: Login[] = [];
  t.teardown(async () => {
    for (const one of logins) one.close();
    await lab.destroy();
  });
  startRouter(lab);
  if (release !== undefined) await Promise.all(lab.hosts.map((host) => installRelease(host, release)));
  await lab.form();
  const first = lab.host('n1');
  const key = join(lab.place.directory, 'key');
  await run(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key]);
  await first.write({ 'srv/key.pub': await readFile(`${key}.pub`, 'utf8') });
  for (const host of lab.hosts) {
    // Some kernels have br_netfilter built in.
    await host.write({ 'etc/sysctl.d/bridge.conf': '-net.bridge.bridge-nf-call-iptables = 0\n' });
    await host.run(['sysctl', '-w', 'net.bridge.bridge-nf-call-iptables=0']);
  }
  const words = (line: string) => ['--timeout', '6m', ...line.split(' ')];
  const ctl = (line: string) => first.must(['n3xctl', ...words(line)], { timeoutMs: PATIENCE_MS });
  const tries = (line: string) => first.ctl(words(line), { timeoutMs: PATIENCE_MS });
  const vm = (name: string) => first.ask<VmView>(`/v1/vms/${name}`);
  /** Waits until a VM could begin a live migration. */
  const settled = (name: string) =>
    until(`${name} can move`, PATIENCE_MS, async () => {
      const now = await vm(name);
      return (
        now.phase === 'running' && !now.moving && now.liveObstacle === '' && now.arrival?.state !== 'paused' && now
      );
    });
  const create = async (name: string, flags: string) => {
    await ctl(`vm create ${name} ${flags} --ssh-key /srv/key.pub --ready-timeout 6m --stop-timeout 5s --wait`);
    return await settled(name);
  };
  const login = async (name: string): Promise<Login> => {
    const address = await until(
      `${name} has an address`,
      PATIENCE_MS,
      async () => (await vm(name)).seenAddresses?.[0]?.leased,
    );
    const made = new Login(lab, key, address);
    logins.push(made);
    if (!(await made.goesOn())) throw new Error(`no login to ${name}`);
    return made;
  };
  /** The host after a VM's host. */
  const next = async (name: string) => `n${(Number((await settled(name)).hostName?.slice(1)) % 3) + 1}`;
  for (const { name } of lab.hosts) {
    await until(`${name} has its bridge`, PATIENCE_MS, async () =>
      /Bridges: +br0/.test(await ctl(`host show ${name}`)),
    );
  }
  await ctl('network create home --bridge br0 --dhcp external --wait');
  await create('db', '--net home --memory 128M --volume data:64M:/data --restart-max 50');
  return { lab, ctl, tries, vm, settled, create, login, next };
}

/** A running scene. */
export type Scene = Awaited<ReturnType<typeof startScene>>;
