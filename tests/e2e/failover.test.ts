/** A host is lost with its VMs. Fenced VMs run elsewhere and leave nothing behind, and a VM that must stay waits. */
import { readdir } from 'node:fs/promises';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';
import { isFrozen, processOf } from './processes.ts';

const MOVED_MS = 120_000;

const cluster = await Cluster.formed(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);

/** Waits until the VM runs on one of the hosts; answers its pid. */
function runningOn(name: string, hosts: readonly Host[]): Promise<number> {
  return until(`${name} runs on ${hosts.map((host) => host.name).join(' or ')}`, MOVED_MS, async () => {
    const { phase, hostName, status } = await n1.vm(name);
    return phase === 'running' && hosts.some((host) => host.name === hostName) ? status.pid : undefined;
  });
}

function create(name: string, ...flags: string[]): Promise<unknown> {
  return n1.json(['vm', 'create', name, '--memory', '96M', '--ready', 'process', ...flags]);
}

await t.test('a host is fit for leased VMs once its fencing watchdog was tried', async (t) => {
  await until('all watchdogs work', 60_000, async () => {
    const items = await n1.hosts();
    return items.every(({ facts }) => facts?.fence?.works === true);
  });
  t.match(
    (await n1.ctl(['cluster', 'status'])).stdout,
    /Leases: +6s, for clocks that are up to 5 % wrong, with 500 ms/,
  );
});

await t.test('the daemon of a host is killed and not started again', async (t) => {
  // n1 answers; what moves is on n3.
  await n1.json(['host', 'cordon', 'n1']);
  await n1.json(['host', 'cordon', 'n2']);
  await create('web');
  await create('db', '--failover', 'stay');
  const web = await runningOn('web', [n3]);
  const db = await runningOn('db', [n3]);
  t.match((await n1.ctl(['vm', 'show', 'web'])).stdout, /Failover: +restart elsewhere\n/);
  t.match(
    (await n1.ctl(['vm', 'show', 'db'])).stdout,
    /Failover: +stay: it waits for its host, and drains do not move it\n/,
  );
  await n1.json(['host', 'uncordon', 'n1']);
  await n1.json(['host', 'uncordon', 'n2']);

  await n3.kill('SIGKILL');
  const moved = await runningOn('web', [n1, n2]);
  t.not(moved, web);
  t.ok(await isFrozen(web), 'the watchdog has frozen it on its lost host');
  t.ok((await processOf(db)) && !(await isFrozen(db)), 'what stays runs on there');
  t.match(await n1.vm('db'), { hostName: 'n3', phase: 'lost' });
  const { stdout } = await n1.ctl(['events', '--kind', 'vm', '--lines', '50']);
  t.match(stdout, /LeaseEnded: its lease on n3 has run out: it waits for another host.*FailedOver: from n3 to n[12]/s);
});

await t.test('the host comes back: it keeps what stayed, and nothing of what moved', async (t) => {
  const { status } = await n1.vm('db');
  await n3.start();
  await until('db is heard from again', 60_000, async () => (await n1.vm('db')).phase === 'running');
  t.equal((await n1.vm('db')).status.pid, status.pid, 'without a restart');
  await until('nothing of web is left on n3', 60_000, async () => {
    const [states, roots] = await Promise.all([readdir(n3.stateDirectory), readdir(n3.rootsDirectory)]);
    return ![...states, ...roots].some((entry) => entry.startsWith('web'));
  });
  t.match(await n1.vm('web'), { phase: 'running', failover: 'restart' });
});

await t.test('fenced VMs of a host are frozen even if its daemon hangs', async (t) => {
  const home = (await n1.vm('web')).hostName;
  const [from, other] = [n1, n2, n3].flatMap((host) => (host.name === home ? [host] : []));
  if (from === undefined || other !== undefined) throw new Error(`web is on ${home}`);
  const asked = from === n1 ? n2 : n1;
  const pid = (await n1.vm('web')).status.pid ?? 0;
  await from.kill('SIGSTOP');
  try {
    await until('it runs elsewhere', MOVED_MS, async () => {
      const seen = await asked.vm('web');
      return seen.phase === 'running' && seen.hostName !== home;
    });
    t.ok(await isFrozen(pid), 'it was frozen although its daemon is stopped');
  } finally {
    await from.kill('SIGCONT');
  }
  await until('nothing of it is left there', 60_000, async () => !(await readdir(from.stateDirectory)).includes('web'));
  t.equal(await processOf(pid), undefined, 'and ended once its host knew that another one has it');
});

await t.test('what cannot be is refused in one line', async (t) => {
  t.match(await n1.ctl(['vm', 'create', 'x', '--memory', '96M', '--failover', 'maybe']), {
    code: 2,
    stderr: /^n3xctl: option '--failover <mode>' argument 'maybe' is invalid/,
  });
  t.match(await n1.ctl(['vm', 'create', 'x', '--memory', '96M', '--host-loss-grace', 'soon']), {
    code: 2,
    stderr: /^n3xctl: --host-loss-grace: "soon" is not a duration/,
  });
  t.match(await n1.ctl(['cluster', 'set', 'fence-margin=5s']), {
    code: 2,
    stderr: /^n3xctl: a host could hold a lease of 6000 ms for 690 ms only.*raise lease-ttl/,
  });
  t.match(await n1.ctl(['cluster', 'set', 'lease-ttl=90s']), {
    code: 2,
    stderr: /^n3xctl: lease-ttl: "90s" is out of range/,
  });
  t.match(await n1.ctl(['cluster', 'set', 'lease-ttl=10s', 'clock-error=1%']), { code: 0 });
  t.match((await n1.ctl(['cluster', 'status'])).stdout, /Leases: +10s, for clocks that are up to 1 % wrong/);
});
