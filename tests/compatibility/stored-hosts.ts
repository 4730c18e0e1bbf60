/** Hosts for the data directory and the backup of an earlier build. Its folder here is named after its commit. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { Test } from 'tap';
import { Cluster, type Host, n3xd, until } from '../e2e/cluster.ts';
import { hashesOf, isRefused } from './old-directory.ts';

/** Two hosts that have not started: `old` has the data directory, and `restore` gives `bare` the backup. */
export async function storedHosts(t: Test, build: string, clusterId: string) {
  const file = (name: string) => join(import.meta.dirname, build, name);
  const cluster = await Cluster.create(2);
  t.teardown(() => cluster.destroy());
  const old = cluster.host(0);
  const bare = cluster.host(1);
  execFileSync('tar', ['-xzf', file('host.tgz'), '-C', old.directory]);
  const restore = (...flags: string[]) =>
    n3xd(['restore', file('backup.n3x'), '--config', bare.config, '--yes', '--cluster-id', clusterId, ...flags]);
  return { old, bare, restore };
}

/** Takes a single host whose data directory n3xd refuses through the documented step. */
export async function upgrades(t: Test, host: Host): Promise<void> {
  await isRefused(t, host);
  const before = await hashesOf(host.stateDirectory);
  t.match(await n3xd(['recover', '--config', host.config]), { code: 0, stdout: /is upgraded, with its whole log/ });
  t.match(await n3xd(['recover', '--config', host.config]), { code: 1, stderr: /needs no further upgrade/ });
  t.same(await hashesOf(host.stateDirectory), before, 'VMs and volumes are as they were');
}

/** Starts a host. Once the newest format is in force, each command line must list these names. */
export async function opens(t: Test, host: Host, lists: Record<string, readonly string[]>): Promise<void> {
  await host.start();
  await until('the newest format is in force', 60_000, async () => {
    const { cluster } = await host.json<{ cluster: { commandFormat: number } }>(['cluster', 'status']);
    return cluster.commandFormat === COMMAND_FORMATS[1];
  });
  for (const [line, names] of Object.entries(lists)) {
    const items = await host.items<{ name: string }>(line.split(' '));
    t.same(items.map(({ name }) => name).sort(), names, line);
  }
}
