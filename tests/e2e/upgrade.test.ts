/**
 * A cluster of the previous release gets this build, host by host. Meanwhile its VMs run on, a lock stays with its holder,
 * and clients write and read all the time.
 */
import type { HostView } from '@n3x/core/api/schemas';
import t, { type Test } from 'tap';
import { Cluster, type Host, N3XD, until } from './cluster.ts';
import { commandOf, processesIn } from './processes.ts';
import { PREVIOUS_RELEASE, ReleasedBuild } from './released.ts';
import { SteadyClients } from './steady-clients.ts';

/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 150_000;

const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const released = await ReleasedBuild.unpack(PREVIOUS_RELEASE, cluster.directory);
for (const host of cluster.hosts) host.program = released.n3xd;

const isReleased = (host: Host): boolean => host.program === released.n3xd;

async function hosts(): Promise<readonly HostView[]> {
  return await n1.hosts();
}

async function raised(): Promise<boolean> {
  const items = await n1.items<{ reason: string }>(['events', '--kind', 'cluster']);
  return items.some(({ reason }) => reason === 'CommandFormatRaised');
}

/** The hypervisors that run now. Nix runs in the same directories, and the name of a runner has "qemu" in it too. */
async function guests(): Promise<string> {
  const pids = processesIn(cluster.directory);
  const commands = await Promise.all(pids.map(commandOf));
  return pids.filter((_, at) => /^\S*qemu-system-/.test(commands[at] ?? '')).join(' ');
}

/** Stops n3xd in an orderly way, and starts `program` on the same data directory. Returns once the cluster is whole. */
async function restart(t: Test, clients: SteadyClients, host: Host, program: string): Promise<void> {
  await clients.during(host, async () => {
    const code = await host.kill('SIGTERM');
    t.equal(code, 0, code === 0 ? `n3xd of ${host.name} ends in order` : (await host.log()).slice(-3_000));
    host.program = program;
    await host.start();
  });
  await until(`${host.name} is up`, 60_000, async () =>
    (await hosts()).every(({ reachable, restarting }) => reachable && restarting === undefined),
  );
  await clients.goOn();
}

await t.test('a cluster of the released build', async () => {
  await cluster.form();
  await until('all watchdogs work', 60_000, async () => (await hosts()).every(({ facts }) => facts?.fence?.works));
  const created = await released.ctl(
    n1,
    ['vm', 'create', 'web', '--replicas', '3', '--memory', '96M', '--ready', 'process', '--wait', '--timeout', '150s'],
    { timeoutMs: BOOT_MS },
  );
  if (created.code !== 0) throw new Error(created.stderr);
  // A runner is a shell at first. Its subshells look like further guests, and it has no command line during its exec.
  await until('the runners have become hypervisors', BOOT_MS, async () => (await guests()).split(' ').length === 3);
});

await t.test('its hosts are upgraded one by one, under load', async (t) => {
  const running = await guests();
  t.equal(running.split(' ').length, 3, 'three VMs run');
  let seen = running;
  let watching = true;
  const watched = until('the upgrade is over', 580_000, async () => {
    if (seen === running) seen = await guests();
    return !watching;
  });
  const holder = released.session(n1, [
    ...['lock', 'run', 'deploy', '--ttl', '5m', '--'],
    ...['sh', '-c', 'echo holds; read -r _; echo done'],
  ]);
  await holder.prints(/holds/);
  const waiter = n2.session(['lock', 'run', 'deploy', '--wait', '10m', '--', 'echo', 'next']);
  const clients = new SteadyClients([
    { writesTo: n1, readsFrom: n2, n3xctl: (host, args) => released.ctl(host, args) },
    { writesTo: n2, readsFrom: n3, n3xctl: (host, args) => host.call(args) },
    { writesTo: n3, readsFrom: n1, n3xctl: (host, args) => released.ctl(host, args) },
  ]);
  await clients.goOn();

  const first = await cluster.leader();
  const [follower, last] = cluster.hosts.filter((host) => host !== first);
  if (follower === undefined || last === undefined) throw new Error('there are three hosts');
  await restart(t, clients, follower, N3XD);
  t.ok(isReleased(await cluster.leader()), 'the released build leads a host with this one');
  await restart(t, clients, first, N3XD);
  // The last released one may have become the leader. Another restart makes it hand over leadership.
  if ((await cluster.leader()) === last) await restart(t, clients, last, released.n3xd);
  t.notOk(isReleased(await cluster.leader()), 'this build leads a host with the released one');
  await until('the list of hosts tells which one is not upgraded yet', 60_000, async () => {
    const versions = new Map((await hosts()).map(({ name, facts }) => [name, facts?.commandFormats[1]]));
    return cluster.hosts.every(({ name }) => (versions.get(name) === versions.get(last.name)) === (name === last.name));
  });
  t.notOk(await raised(), 'all commands are still written as the released build reads them');
  await restart(t, clients, last, N3XD);
  await until('the newest command format is in force', 60_000, raised);
  await clients.goOn();
  await clients.stop();

  t.same(clients.failures, []);
  for (const host of cluster.hosts) {
    const { stdout } = await host.call(['vm', 'list', '--quiet']);
    const names = stdout.split('\n');
    t.same(
      clients.written.filter((name) => !names.includes(name)),
      [],
      `${host.name} has all ${clients.written.length} acknowledged writes`,
    );
  }
  watching = false;
  await watched;
  if (!t.equal(seen, running, 'all VMs ran on, and nobody started one again')) {
    for (const host of cluster.hosts) t.comment((await host.log()).match(/.*"(?:fence|lease|daemon)\..*/g)?.join('\n'));
  }
  t.notMatch(waiter.printed, /next/, 'nobody else got the lock');
  holder.types('\n');
  t.equal(await holder.ended(), 0, holder.complained);
  t.equal(await waiter.ended(), 0, waiter.complained);
  t.match(holder.printed, /done/);
  t.match(waiter.printed, /next/);
});
