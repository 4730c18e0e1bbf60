/** The fencing watchdog with real daemons and a real guest: a fenced VM is frozen with its host's lease, and goes on or leaves nothing behind. */
import { globSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { NO_DEADLINE_MS } from '@n3x/core/ports/fence';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';
import { isFrozen, processOf } from './processes.ts';

/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 150_000;
/** How long a lease may take to run out, and be noticed, on such a machine, in ms. */
const LEASE_MS = 120_000;

const cluster = await Cluster.formed(3, 'linux');
t.teardown(() => cluster.destroy());
const hosts = [cluster.host(0), cluster.host(1), cluster.host(2)];

const show = (asked: Host): Promise<VmView> => asked.vm('web');

/** Waits until the VM runs on a host that is not `not`. */
async function running(asked: Host, not?: string): Promise<{ host: Host; pid: number }> {
  return until('web runs', BOOT_MS, async () => {
    const { phase, hostName, status } = await show(asked);
    const host = hosts.find(({ name }) => name === hostName);
    if (phase !== 'running' || host === undefined || hostName === not || status.pid === undefined) return false;
    return { host, pid: status.pid };
  });
}

await t.test('every host has tried its watchdog', async (t) => {
  for (const { name } of hosts) {
    await until(`${name} has tried its watchdog`, 60_000, async () => {
      const { facts } =
        (await hosts[0]?.json<{ facts?: { fence?: { works: boolean } } }>(['host', 'show', name])) ?? {};
      return facts?.fence?.works === true;
    });
  }
  t.match((await hosts[0]?.ctl(['host', 'show', 'n2']))?.stdout, /Fence: +works: watchdog process/);
});

await t.test('a daemon that hangs loses its VM to another host, and comes back to an empty one', async (t) => {
  const [n1] = hosts;
  if (n1 === undefined) throw new Error('no host');
  const made = await n1.ctl(['vm', 'create', 'web', '--memory', '128M', '--net', 'user', '--ready', 'process']);
  t.equal(made.code, 0, made.stderr);
  const first = await running(n1);
  await first.host.kill('SIGSTOP');
  await until('its process is frozen', LEASE_MS, () => isFrozen(first.pid));
  const asked = hosts.find((host) => host !== first.host) ?? n1;
  const second = await running(asked, first.host.name);
  await first.host.kill('SIGCONT');
  await until('nothing is left of it', LEASE_MS, async () => {
    const left = [...(await readdir(first.host.stateDirectory)), ...(await readdir(first.host.rootsDirectory))];
    // The default pool, the cluster's sources, and the runners that it holds as a standby host.
    return left.every((entry) => ['.volumes', '.sources', '.standby'].includes(entry));
  });
  t.equal(await processOf(first.pid), undefined);
  await until('it says why', LEASE_MS, async () => /fence\.fired/.test(await first.host.log()));
  t.match((await asked.ctl(['host', 'orphans'], { timeoutMs: 60_000 })).stdout, /^no leftovers/);
  t.equal((await running(asked)).pid, second.pid, 'and the other one was not disturbed');
});

await t.test('what is not fenced runs on when its daemon is killed, and is found again', async (t) => {
  const [n1, , n3] = hosts;
  if (n1 === undefined || n3 === undefined) throw new Error('no host');
  const flags = ['--memory', '128M', '--net', 'user', '--ready', 'process', '--failover', 'stay', '--host', 'n3'];
  const made = await n1.ctl(['vm', 'create', 'kept', ...flags, '--wait', '--timeout', '120s'], { timeoutMs: 130_000 });
  t.equal(made.code, 0, made.stderr);
  const pid = async () => (await n1.vm('kept')).status.pid ?? 0;
  const before = await pid();
  await n3.kill('SIGKILL');
  // Longer than the 6 s of a lease, so the fenced VM on n3 would have ended by now.
  const start = performance.now();
  await until('a lease has run out', LEASE_MS, async () => performance.now() - start > 9_000);
  t.ok((await processOf(before)) && !(await isFrozen(before)));
  await n3.start();
  await until('it is found again', 60_000, async () => (await pid()) === before);
  t.ok(await processOf(before));
});

await t.test(
  'a VM that was frozen with its host’s lease says so and goes on; a VM that was killed does not',
  async (t) => {
    // Whoever leads after a loss of the quorum waits for all leases: the host of the VM is back before that.
    const home = await cluster.leader();
    const others = hosts.filter((host) => host !== home);
    const flags = ['--memory', '128M', '--net', 'user', '--ready', 'process', '--restart', 'never'];
    const made = await home.ctl(
      ['vm', 'create', 'once', ...flags, '--failover', 'restart', '--host', home.name, '--wait', '--timeout', '120s'],
      { timeoutMs: 130_000 },
    );
    t.equal(made.code, 0, made.stderr);
    const once = () => home.vm('once');
    const first = (await once()).status.pid ?? 0;
    for (const host of others) await host.kill('SIGSTOP');
    await until('its process is frozen', LEASE_MS, () => isFrozen(first));
    for (const host of others) await host.kill('SIGCONT');
    await until('it goes on', BOOT_MS, async () => !(await isFrozen(first)) && (await once()).phase === 'running');
    t.equal((await once()).status.pid, first, 'with the same process');
    await until('it has said so', LEASE_MS, async () => {
      const { stdout } = await home.ctl(['events', '--kind', 'vm', '--name', 'once', '--lines', '20']);
      return /Frozen: it was frozen for \d+s, .*Thawed/s.test(stdout);
    });
    process.kill(first, 'SIGKILL');
    await until('it is left at that', LEASE_MS, async () => (await once()).phase === 'failed');
    t.match(await once(), { status: { reason: 'Exited' } });
  },
);

await t.test('no host keeps a runner of a deleted VM', async (t) => {
  for (const name of ['web', 'kept', 'once']) t.equal((await hosts[0]?.ctl(['vm', 'delete', name]))?.code, 0);
  for (const { name, rootsDirectory } of hosts) {
    await until(`${name} holds no runner`, LEASE_MS, async () => {
      const roots = await readdir(rootsDirectory, { recursive: true });
      return roots.every((entry) => entry === '.standby' || /^\.sources(\/|$)/.test(entry));
    });
  }
});

await t.test('a single host freezes nothing, until a second one has joined', async (t) => {
  const small = await Cluster.formed(1);
  t.teardown(() => small.destroy());
  const host = small.host(0);
  await small.takesVms();
  const flags = '--memory 128M --net user --failover restart --wait --timeout 120s';
  const made = await host.ctl(`vm create solo ${flags}`.split(' '), { timeoutMs: 130_000 });
  t.equal(made.code, 0, made.stderr);
  const first = (await host.vm('solo')).status.pid ?? 0;
  await host.kill('SIGKILL');
  await sleep(9_000);
  t.notOk(await isFrozen(first), 'not even without its n3xd');
  await host.start();

  await small.addAgents(1);
  await until('its fencing watchdog has a deadline', LEASE_MS, async () => {
    // The file `deadline` changes earlier. Only a new watchdog takes an earlier deadline, as the argument after its directory.
    const [directory = ''] = globSync(join(dirname(host.socket), 'fence-*[0-9a-f]'));
    const pid = (await readFile(join(directory, 'watchdog'), 'utf8')).trim();
    const words = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
    return Number(words[words.indexOf(directory) + 1]) * 10 < NO_DEADLINE_MS;
  });
  // What it does first when it wakes depends on where it was stopped.
  for (let stall = 0; stall < 2; stall++) {
    await host.kill('SIGSTOP');
    await until('its process is frozen', LEASE_MS, () => isFrozen(first));
    // The leader counts the lease for longer than the watchdog does.
    const start = performance.now();
    await until('the lease has run out for the leader too', LEASE_MS, async () => performance.now() - start > 4_000);
    await host.kill('SIGCONT');
    await until('it runs', BOOT_MS, async () => {
      return !(await isFrozen(first)) && (await host.vm('solo')).phase === 'running';
    });
  }
  t.notMatch((await host.ctl(['events', '--kind', 'vm', '--name', 'solo'])).stdout, /LeaseEnded|FailedOver/);
  t.notMatch(await host.log(), '"action":"stop"');
  t.equal((await host.vm('solo')).status.pid, first, 'with the same process');
});
