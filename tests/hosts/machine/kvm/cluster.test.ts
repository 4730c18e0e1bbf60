/** Two guests with KVM go through snapshots, a backup, live migrations and a freeze, on two hosts with unequal processors. */
import assert from 'node:assert/strict';
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { COMMAND_MS, KvmCluster } from './cluster.ts';
import { guestImage } from './image.ts';
import { KVM_CPU } from './nesting.ts';
import { Shell, SLOW_MS } from './shell.ts';

const SNAPSHOTS = 20;
const CLOCK_MS = 200;
const timeout = COMMAND_MS;
t.setTimeout(5 * timeout);
const cluster = await KvmCluster.start([KVM_CPU, `${KVM_CPU},stepping=3,-adx`]);
const { lab } = cluster;
t.teardown(() => lab.destroy());
await cluster.form();

/** Each later answer comes through this one connection, and so from the same boot. */
async function create(name: string, host: string, flags: string): Promise<Shell> {
  const common = `--net home --ssh-key ${cluster.key}.pub --ready console:n3x-guest-ready --ready-timeout 20m`;
  await cluster.ctl(`host set ${host} --label first=${name}`);
  await cluster.ctl(`vm create ${name} ${flags} ${common} --prefer first=${name}:1000 --wait`);
  assert.equal((await cluster.vm(name)).hostName, host);
  return cluster.login(name);
}

/** A clock minus that of this process, by the quickest of some readings. */
async function readClock(shell: Shell): Promise<{ offsetMs: number; errorMs: number }> {
  let best = { offsetMs: 0, errorMs: Number.POSITIVE_INFINITY };
  for (let count = 0; count < 10; count += 1) {
    const began = Date.now();
    const clockMs = 1_000 * Number.parseFloat(await shell.ask('echo $EPOCHREALTIME'));
    const errorMs = (Date.now() - began) / 2;
    if (errorMs < best.errorMs) best = { offsetMs: clockMs - began - errorMs, errorMs };
  }
  return best;
}

/** Waits until a guest's clock is surely that of a host, and describes the difference. */
async function hasClockOf(host: string, guest: Shell): Promise<string> {
  const shell = new Shell(await lab.host(host).enter(['bash']));
  return until(`the guest has the clock of ${host}`, 60_000, async () => {
    const ofHost = await readClock(shell);
    const ofGuest = await readClock(guest);
    const differenceMs = Math.round(ofGuest.offsetMs - ofHost.offsetMs);
    const errorMs = ofGuest.errorMs + ofHost.errorMs;
    const text = `its clock differs by ${differenceMs} ± ${errorMs} ms`;
    if (Math.abs(differenceMs) + errorMs <= CLOCK_MS) return text;
    throw new Error(text);
  }).finally(() => shell.close());
}

const { outside: disk } = await guestImage(lab);
const [image, flags] = await Promise.all([
  create('image', 'n1', `--image ${disk} --firmware bios --disk 256M --memory 192M`),
  create('flags', 'n2', '--memory 192M --volume data:16M:/data --failover restart'),
]);
const note = (word: string, guest = image) => guest.ask(`echo ${word} >>/data/notes && sync`);
const notes = (guest = image) => guest.ask('echo 1 >/proc/sys/vm/drop_caches && echo $(cat /data/notes)');

await t.test('both run with KVM, on a CPU model that the hosts share', { timeout }, async (t) => {
  t.match(await lab.host('n1').read('proc/cpuinfo'), / adx /);
  for (const guest of [image, flags]) {
    t.match(await guest.ask('dmesg | grep Hypervisor'), /detected: KVM$/);
    t.match(await guest.ask("grep 'model name' /proc/cpuinfo"), /QEMU Virtual CPU/);
    t.equal(await guest.ask("grep -owE 'bmi2|adx' /proc/cpuinfo"), 'bmi2');
  }
  for (const name of ['image', 'flags'])
    t.match(
      await cluster.ctl(`vm show ${name} -o wide`),
      /Runs with: +direct I\/O, io_uring, I\/O thread, vhost-net\n/,
    );
});

await t.test('the generated guest writes through its I/O thread, and returns free memory', { timeout }, async (t) => {
  const { pid } = (await cluster.vm('flags')).status;
  const onHost = (script: string) => lab.host('n2').must(['sh', '-ec', script], { timeoutMs: SLOW_MS });
  await note('boot', flags);
  t.equal(await notes(flags), 'boot');
  const files = await onHost(`ls -l /proc/${pid}/fd`);
  for (const file of ['kvm-vcpu:0', '/dev/vhost-net', 'io_uring']) t.match(files, file, `QEMU has ${file} open`);
  t.notMatch(await cluster.ctl('vm logs flags', 'n2'), /qemu-system/, 'QEMU has fallen back from nothing');

  const residentMib = async () => Number(await onHost(`awk '/^RssAnon/ { print $2 / 1024 }' /proc/${pid}/status`));
  await flags.ask('mkdir /ram && mount -t tmpfs -o size=70M ram /ram && dd if=/dev/zero of=/ram/full bs=1M count=64');
  const fullMib = await residentMib();
  await flags.ask('umount /ram');
  await t.resolves(until('the memory is back', 60_000, async () => fullMib - (await residentMib()) >= 32));
});

await t.test('the guest from the image migrates live to the smaller processor', { timeout }, async (t) => {
  await note('boot');
  await cluster.ctl('vm migrate image --live --to n2 --wait');
  t.equal((await cluster.vm('image')).hostName, 'n2');
  await note('move');
  t.equal(await notes(), 'boot move');
  t.pass(await hasClockOf('n2', image));
});

await t.test('without a quorum, the fencing watchdog freezes the guest that may fail over', { timeout }, async (t) => {
  const { pid } = (await cluster.vm('flags')).status;
  const before = await readClock(flags);
  await lab.host('n1').daemon('stop');
  const frozen = `until grep -q '^State:.T' /proc/${pid}/status; do sleep 2; done`;
  await lab.host('n2').must(['sh', '-c', frozen], { timeoutMs: SLOW_MS });
  const answer = flags.ask('echo thawed');
  t.equal(await Promise.race([answer, image.ask('sleep 3; echo runs')]), 'runs', 'only the other guest answers');
  await lab.host('n1').daemon('start');
  t.equal(await answer, 'thawed');
  const lostMs = before.offsetMs - (await readClock(flags)).offsetMs;
  t.ok(Math.abs(lostMs) < 1_000, `its clock has lost ${Math.round(lostMs)} ms`);
});

await t.test('the generated guest migrates live too', { timeout }, async (t) => {
  await cluster.shows('vm show flags', /Live migration: +possible/);
  await cluster.ctl('vm migrate flags --live --to n1 --wait');
  t.equal((await cluster.vm('flags')).hostName, 'n1');
  t.equal(await flags.ask('sleep 1; hostname'), 'flags');
  await note('move', flags);
  t.equal(await notes(flags), 'boot move');
  for (const guest of [image, flags]) t.notMatch(await guest.ask('dmesg'), /BUG:|invalid opcode|I\/O error/);
});

await t.test('snapshots leave the guest from the image its disk and its clock', { timeout }, async (t) => {
  for (let count = 1; count <= SNAPSHOTS; count += 1) await cluster.ctl(`vm snapshot image take${count}`);
  await note('snapshots');
  t.equal(await notes(), 'boot move snapshots');
  t.pass(await hasClockOf('n2', image));
});

await t.test('it writes again after a backup with --quiesce', { timeout }, async (t) => {
  for (const host of lab.hosts) await host.must(['sh', '-c', 'umask 077; echo password >/etc/vault-key']);
  await cluster.ctl('backup target create vault /var/lib/vault --key-file /etc/vault-key', 'n2');
  await cluster.ctl('backup create image --quiesce');
  await note('backup');
  t.equal(await notes(), 'boot move snapshots backup');
  t.notMatch(await image.ask('dmesg'), /BUG:|I\/O error/);
});
