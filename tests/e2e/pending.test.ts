/** Changes that wait, with real daemons, watchdogs and guests. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster, until } from './cluster.ts';
import { isFrozen, processOf } from './processes.ts';

const SLOW_MS = 180_000;

t.setTimeout(20 * SLOW_MS);
const cluster = await Cluster.formed(3, 'linux');
t.teardown(() => cluster.destroy());
await cluster.takesVms();
const n1 = cluster.host(0);
const ctl = (line: string) => n1.ok(line.split(' '), { timeoutMs: SLOW_MS });
const pidOf = async (name: string) => (await n1.vm(name)).status.pid ?? 0;

/** The memory in MiB with which QEMU runs. */
async function memoryOf(name: string): Promise<number> {
  const words = (await readFile(`/proc/${await pidOf(name)}/cmdline`, 'utf8')).split('\0');
  return Number.parseInt(words[words.indexOf('-m') + 1] ?? '', 10);
}

await t.test('a change waits through a crash and a live migration, until a restart', async (t) => {
  await ctl('vm create web --memory 160M --net none --no-ssh --failover off --no-start');
  await ctl('vm start web --wait');
  const first = await pidOf('web');
  await ctl('vm update web --memory 192M --at-next-start --wait');
  t.equal(await pidOf('web'), first);
  process.kill(first, 'SIGKILL');
  await until('it runs again', SLOW_MS, async () => {
    const { phase, status } = await n1.vm('web');
    return phase === 'running' && status.pid !== first;
  });
  t.equal(await memoryOf('web'), 160);
  await ctl(`vm migrate web --live --to ${(await n1.vm('web')).hostName === 'n3' ? 'n2' : 'n3'} --wait`);
  t.same([await memoryOf('web'), (await n1.vm('web')).pending?.fields], [160, ['memoryMib']]);
  await ctl('vm restart web --wait');
  t.same([await memoryOf('web'), (await n1.vm('web')).pending], [192, undefined]);
});

await t.test('the watchdog gets a running guest, and lets it go again', async (t) => {
  const home = cluster.host((await n1.vm('web')).hostName === 'n3' ? 2 : 1);
  const pid = await pidOf('web');
  await ctl('vm update web --failover restart --wait');
  await ctl('vm update web --failover off --wait');
  // This VM shows when the watchdog of the host has fired.
  await ctl(
    `vm create bell --memory 128M --net none --no-ssh --ready process --failover restart --host ${home.name} --wait`,
  );
  await until('its host has confirmed', SLOW_MS, async () => (await n1.vm('web')).fenceChange === undefined);
  const bell = await pidOf('bell');
  await home.kill('SIGSTOP');
  await until('the watchdog has fired', SLOW_MS, () => isFrozen(bell));
  await home.kill('SIGCONT');
  await until('the host is back', SLOW_MS, async () => (await n1.vm('bell')).phase === 'running');
  t.ok((await processOf(pid)) && !(await isFrozen(pid)), 'it has left the guest alone');
  await ctl('vm delete bell --yes --wait');

  await ctl('vm update web --failover restart --wait');
  t.same([await pidOf('web'), (await n1.vm('web')).failover], [pid, 'restart']);
  await ctl('vm update web --memory 224M --at-next-start');
  await home.kill('SIGSTOP');
  await until('it has a process on another host', SLOW_MS, async () => ![0, pid].includes(await pidOf('web')));
  t.ok(await isFrozen(pid), 'the first guest is frozen by then');
  await until('it runs there', SLOW_MS, async () => (await n1.vm('web')).phase === 'running');
  t.equal(await memoryOf('web'), 192, 'a failover keeps the hardware that has run');
  await home.kill('SIGCONT');
  await until('the first guest is gone', SLOW_MS, async () => (await processOf(pid)) === undefined);
  await ctl('vm stop web --force --wait');
});

await t.test('a VM that runs rolls back to a snapshot from before its second disk', async (t) => {
  const printed = () => readFile(join(n1.stateDirectory, 'db/console.log'), 'latin1');
  await ctl('vm create db --memory 160M --net none --no-ssh --host n1 --volume data:16M:/data --wait');
  await ctl('vm stop db --wait');
  await ctl('vm snapshot db early --wait');
  await ctl('volume create db more:16M:/more');
  for (const verb of ['start', 'restart']) await ctl(`vm ${verb} db --wait`);
  const { code, stderr } = await n1.ctl(['vm', 'rollback', 'db', 'early', '--wait'], { timeoutMs: SLOW_MS });
  t.equal(code, 0, stderr);
  for (const note of [/shuts down for the restore/, /volume more came after snapshot early/, /v\d+-0/])
    t.match(stderr, note);
  const lastBoot = async (path: string) =>
    (await printed()).match(new RegExp(`(?<=mounted ${path} from \\S+ boot )\\d+`, 'g'))?.at(-1);
  t.same([await lastBoot('/data'), await lastBoot('/more'), (await n1.vm('db')).phase], ['2', '3', 'running']);
  await ctl('vm restart db --wait');
  await ctl('volume snapshot restore db/data early');
  await until('it has booted again', SLOW_MS, async () => (await lastBoot('/more')) === '5');
  t.equal(await lastBoot('/data'), '2');
});
