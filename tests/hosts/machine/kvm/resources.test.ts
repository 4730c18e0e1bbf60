/** What a guest with KVM takes of its host: threads for its network, page cache and memory. */
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { BareMachine, machineOf, runnerOf } from './bare-machine.ts';
import { SLOW_MS } from './shell.ts';

const timeout = SLOW_MS;
t.setTimeout(5 * timeout);
const bare = await BareMachine.start();
t.teardown(() => bare.lab.destroy());
const machine = machineOf('big', { spec: { vcpu: 2, memoryMib: 1_400 }, disks: ['data'], hasTap: true });
const guest = await bare.boot('big', runnerOf(machine), 'truncate -s 2G data.img; ip address add 192.0.2.1/24 dev big');
const pid = await bare.sh('cat /srv/big/pid');

await t.test('each queue of its card has a thread of vhost-net, which carries packets', { timeout }, async (t) => {
  t.equal(await guest.ask('cd /sys/class/net/eth0/queues; echo *'), 'rx-0 rx-1 tx-0 tx-1');
  await guest.ask('ip address add 192.0.2.2/24 dev eth0');
  const wakeUps = async () => {
    const script = `for id in $(pgrep -wx vhost-${pid}); do awk '/^voluntary/ { print $2 }' /proc/$id/status; done`;
    return (await bare.sh(script)).split('\n').map(Number);
  };
  const before = await wakeUps();
  // Each processor sends on its own queue.
  for (const mask of [1, 2]) t.match(await guest.ask(`taskset ${mask} ping -q -A -c 30 192.0.2.1`), / 0% packet loss/);
  const added = (await wakeUps()).map((count, at) => count - (before[at] ?? 0));
  t.equal(added.filter((count) => count >= 15).length, 2, `wake-ups of the threads, with that of vsock: ${added}`);
});

await t.test("a minute of writes leaves under 64 MiB in the host's cache", { timeout }, async (t) => {
  const samples = bare.sh(`until [ -e /run/written ]; do
    awk '/^(Dirty|Writeback):/ { kib += $2 } END { print kib / 1024 }' /proc/meminfo; sleep 1; done`);
  const writtenMib = 60 * Number(await guest.ask('/tools/write-disk /dev/vdb 1048576 60 end'));
  await bare.sh('touch /run/written');
  const mostMib = Math.max(...(await samples).split('\n').map(Number.parseFloat));
  t.ok(writtenMib > 512, `it has written about ${Math.round(writtenMib)} MiB`);
  t.ok(mostMib < 64, `at most ${mostMib} MiB were unwritten`);
});

await t.test('it frees 1 GiB, and its host has 0.8 GiB back within a minute', { timeout }, async (t) => {
  const residentMib = async () => Number(await bare.sh(`awk '/^RssAnon/ { print $2 / 1024 }' /proc/${pid}/status`));
  await guest.ask('mount -t tmpfs -o size=1100M tmp /tmp && dd if=/dev/zero of=/tmp/full bs=1M count=1024');
  const fullMib = await residentMib();
  await guest.ask('rm /tmp/full');
  const began = performance.now();
  await until('the memory is back', 60_000, async () => fullMib - (await residentMib()) >= 0.8 * 1_024);
  t.comment(`from ${fullMib} to ${await residentMib()} MiB in ${Math.round(performance.now() - began)} ms`);
  t.equal(await guest.ask('cat /data/boots'), '1');
});
