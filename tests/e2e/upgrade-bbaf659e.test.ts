/**
 * Clusters of bbaf659e, which is older than the previous release, come up through `n3xd recover` as docs/guides/upgrades.md
 * describes it. Their guests run on, and no acknowledged write is lost.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { RecoveryReport } from '@n3x/core/recovery/report';
import t, { type Test } from 'tap';
import { isRefused } from '../compatibility/old-directory.ts';
import { ok, SLOW_MS } from './backup-tools.ts';
import { Cluster, type Host, N3XCTL, N3XD, n3xd, outputOf, run, until } from './cluster.ts';
import { commandOf, isFrozen, processesIn } from './processes.ts';
import { ReleasedBuild } from './released.ts';

t.setTimeout(3 * SLOW_MS);

async function oldCluster(t: Test, servers: number) {
  const cluster = await Cluster.create(servers);
  t.teardown(() => cluster.destroy());
  const released = await ReleasedBuild.unpack('bbaf659e', cluster.directory);
  for (const host of cluster.hosts) host.program = released.n3xd;
  await cluster.form();
  const old = (host: Host, line: string) => outputOf(line, released.ctl(host, line.split(' '), { timeoutMs: SLOW_MS }));
  return { cluster, released, old };
}

const recover = (host: Host, ...args: string[]) => n3xd(['recover', ...args, '--config', host.config]);

async function startNew(host: Host): Promise<void> {
  host.program = N3XD;
  await host.start();
}

function isUpgraded(host: Host): Promise<boolean> {
  return until('all hosts are up in the newest format', SLOW_MS, async () => {
    const { cluster } = await host.json<{ cluster: { commandFormat: number } }>(['cluster', 'status']);
    const isUp = (await host.hosts()).every(({ reachable, membership }) => reachable && membership !== 'joining');
    return isUp && cluster.commandFormat === COMMAND_FORMATS[1];
  });
}

async function guestsIn({ directory }: Cluster): Promise<number[]> {
  const pids = processesIn(directory);
  const commands = await Promise.all(pids.map(commandOf));
  return pids.filter((_, at) => /^\S*qemu-system-/.test(commands[at] ?? ''));
}

await t.test('three servers that were killed at different indexes', async (t) => {
  const { cluster, old } = await oldCluster(t, 3);
  const file = (name: string): string => join(cluster.directory, name);
  const best = await cluster.leader();
  const [first, second] = cluster.hosts.filter((host) => host !== best);
  if (first === undefined || second === undefined) throw new Error('there are three hosts');
  const guest = '--memory 96M --ready process --no-ssh --wait --timeout 400s';
  await writeFile(file('pw'), 'sesame');
  await old(best, `secret create pw --file ${file('pw')}`);
  const key = (await old(best, 'key create ci --role viewer')).split('\n')[0] ?? '';
  await Promise.all([
    old(best, `vm create web --replicas 3 ${guest}`),
    ...cluster.hosts.map(({ name }) =>
      old(best, `vm create db-${name} --volume data:16M:/data --host ${name} ${guest}`),
    ),
  ]);
  const vms = ['web-0', 'web-1', 'web-2', 'db-n1', 'db-n2', 'db-n3'];
  const guests = await until('the runners have become hypervisors', SLOW_MS, async () => {
    const pids = await guestsIn(cluster);
    return pids.length === vms.length && pids;
  });
  const volumes = async () => (await best.items<{ uid: string }>(['volume', 'list'])).map(({ uid }) => uid).sort();
  const volumesBefore = await volumes();

  const written: string[] = [];
  async function write(name: string): Promise<void> {
    await best.json(['vm', 'create', name, '--no-start']);
    written.push(name);
  }
  await write('on-all');
  await first.kill('SIGKILL');
  for (const name of ['on-two-1', 'on-two-2', 'on-two-3']) await write(name);
  // The leader stores one more entry, which nobody acknowledges.
  await second.kill('SIGSTOP');
  await best.call(['vm', 'create', 'on-one', '--no-start', '--timeout', '500ms']);
  await Promise.all([second.kill('SIGKILL'), best.kill('SIGKILL')]);

  for (const host of cluster.hosts) await isRefused(t, host);
  await until('the old watchdogs have frozen the VMs that may fail over', SLOW_MS, async () => {
    return (await Promise.all(guests.map(isFrozen))).filter(Boolean).length === 3;
  });
  t.match(await recover(first), { code: 1, stderr: /do not answer, and may have newer data/ }, 'it needs the reports');
  const reports = cluster.hosts.map(({ name }) => file(`${name}.json`));
  const inspect = async (host: Host): Promise<RecoveryReport> =>
    JSON.parse(await outputOf('inspect', recover(host, 'inspect', '--json', '--output', file(`${host.name}.json`))));
  const least = await inspect(first);
  const more = await inspect(second);
  const most = await inspect(best);
  t.ok(least.last.index < more.last.index && more.last.index <= most.last.index, 'the logs differ');
  t.comment([least, more, most].map(({ applied, last }) => `applied ${applied.index} of ${last.index}`).join(', '));
  const consent = ['--yes', '--cluster-id', most.clusterId];
  t.match(await recover(first, ...reports, ...consent), { code: 1, stderr: /is more up to date than this one/ });

  t.match(await recover(best, ...reports, ...consent), { code: 0, stdout: /LOST +Nothing/ });
  await startNew(best);
  for (const host of [first, second]) {
    // The reports of all hosts do not make a second cluster either.
    const args = host === second ? [...reports, ...consent] : [];
    t.match(await recover(host, ...args), { code: 0, stdout: /This host can join it now/ });
    await startNew(host);
    await ok(host, `cluster join ${await best.token()}`);
  }
  await isUpgraded(best);

  for (const host of cluster.hosts) {
    const names = (await ok(host, 'vm list --quiet')).split('\n');
    t.same(
      written.filter((name) => !names.includes(name)),
      [],
      `${host.name} has all acknowledged writes`,
    );
    t.equal(await ok(host, 'secret get pw'), 'sesame');
  }
  const withKey = await run(process.execPath, [N3XCTL, '--socket', first.socket, 'vm', 'list'], {
    env: { N3X_TOKEN: key },
  });
  t.equal(withKey.code, 0, 'the key works');
  await until('all VMs run', SLOW_MS, async () => {
    const views = await Promise.all(vms.map((name) => best.vm(name)));
    return views.every(({ phase }) => phase === 'running');
  });
  await until('no guest is frozen', SLOW_MS, async () => !(await Promise.all(guests.map(isFrozen))).includes(true));
  t.same(await guestsIn(cluster), guests, 'the guests have their processes');
  t.same(await volumes(), volumesBefore);
});

await t.test('one server with agents keeps its cluster, and needs no token', async (t) => {
  const { cluster, released, old } = await oldCluster(t, 1);
  const server = cluster.host(0);
  await cluster.addAgents(2, released.n3xd);
  const agent = cluster.host(1);
  const running = cluster.host(2);
  const idAt = async (host: Host) => (await host.json<{ cluster: { id: string } }>(['cluster', 'status'])).cluster.id;
  const id = await idAt(server);
  await old(server, 'vm create last --no-start');
  await Promise.all([server.kill('SIGKILL'), agent.kill('SIGKILL')]);

  t.match(await recover(server, '--cluster-id', '00000000'), { code: 2, stderr: /nothing was changed/ });
  t.match(await recover(server), { code: 0, stdout: /On each of n2, n3: n3xd recover/ });
  await startNew(server);
  t.match(await recover(agent), { code: 0, stdout: /has caught up/ });
  await startNew(agent);
  // Its old n3xd stores the server's snapshot, and stops because it cannot read it.
  await running.exited(SLOW_MS);
  t.match(await recover(running), { code: 0, stdout: /has the new format of its cluster already/ });
  await startNew(running);
  await isUpgraded(server);
  for (const host of [agent, running]) {
    t.equal(await idAt(host), id);
    t.equal((await host.vm('last')).name, 'last');
  }
});
