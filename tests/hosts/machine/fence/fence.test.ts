/** The fence on a machine with its own kernel: with too little memory and stalled disks, and with only softdog left. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { VmView } from '@n3x/core/api/schemas';
import { RESET_SECONDS } from '@n3x/core/model/host/kernel-watchdog';
import { DEFAULT_LEASE_TIMING, holderLimitMs, leaderLimitMs } from '@n3x/core/model/host/lease-timing';
import t from 'tap';
import { until } from '../../../e2e/until.ts';
import { kernelOf } from '../../../lab/idle-kernel.ts';
import { groupFolders, processesOf } from '../../control-group.ts';
import { Lab } from '../../lab.ts';

const SLOW_MS = 900_000;
/** An emulated n3xd needs a long lease. The margin is still that of the default one. */
const LEASE_SECONDS = 30;
const MARGIN_MS = leaderLimitMs(DEFAULT_LEASE_TIMING) - holderLimitMs(DEFAULT_LEASE_TIMING);
/** The disks stall from before the deadline until after the kernel would have reset the host. */
const STALL = { beforeMs: 6_000, forMs: 20_000 };
/** Writes to more memory than the machine has, again and again. */
const HOG =
  'for (;;) { for my $at (0 .. 400) { substr($blocks[$at] //= "x" x 2**20, $_ * 4096, 1, "y") for 0 .. 255 } }';
const RESET = /softdog: Initiating system reboot/;

t.setTimeout(3_600_000);
// Otherwise each start of a program takes the machines many round trips.
process.env['SHARED_CACHE'] = 'always';
const files = {
  'etc/modules-load.d/softdog.conf': 'softdog\n',
  'etc/systemd/system/n3xd.service.d/slow.conf': '[Service]\nTimeoutStartSec=20min\n',
  // The NixOS module sets this.
  'etc/systemd/system/system.slice.d/n3x.conf': '[Slice]\nMemoryMin=320M\n',
  'etc/systemd/system/microvm@.service.d/idle.conf': '[Service]\nEnvironment=N3X_GUEST_KERNEL=/srv/idle-kernel\n',
  'srv/kernel.txt': kernelOf('idle')?.toString('base64') ?? '',
  'srv/hog.pl': HOG,
  'srv/observer.pl': await readFile(join(import.meta.dirname, 'observer.pl'), 'utf8'),
};
const lab = await Lab.start({
  hosts: 2,
  kind: 'machine',
  spareDisks: [1536],
  configuration: '[raft]\ntick_ms = 500\nelection_ticks = 30\n[fence]\nkernel_watchdog = true\n',
  files: { n1: files, n2: files },
});
t.teardown(() => lab.destroy());
await lab.watch.stop();
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const sh = async (script: string, host = n2) => (await host.must(['sh', '-ec', script], { timeoutMs: SLOW_MS })).trim();
const web = () => n1.ask<VmView>('/v1/vms/web', 60_000);

/** Each look takes the processor from the machines. */
function slowly<T>(what: string, look: () => Promise<T | false>): Promise<T> {
  return until(what, SLOW_MS, async () => (await sleep(2_000, true)) && (await look()));
}

for (const host of lab.hosts) {
  await sh('base64 -d /srv/kernel.txt >/srv/idle-kernel; modprobe softdog; nix-store --store local --init', host);
  await host.answers();
}
await sh(`n3xctl cluster init --timeout 10m; n3xctl cluster set lease-ttl=${LEASE_SECONDS}s --timeout 10m`, n1);
const token = await sh('n3xctl token create -q --timeout 10m', n1);
await slowly('n2 joins', async () => (await sh(`n3xctl cluster join ${token} --timeout 5m`)) !== '');
await sh('n3xctl vm create web --memory 64M --no-ssh --failover restart --host n2 --timeout 10m', n1);
const pid = await slowly('web runs', async () => {
  const { phase, status } = await web();
  return phase === 'running' && (status.pid ?? false);
});
// With this ballast, the memory runs out within a lease.
await sh(`mkswap /dev/vdb; swapon /dev/vdb; mkdir /srv/ballast; mount -t ramfs ramfs /srv/ballast
  dd if=/dev/zero of=/srv/ballast/zeros bs=1M count=300`);

const executes = async () => /^State:\s*[RS]/m.test(await n2.read(`/proc/${pid}/status`));
const resetter = async () => (await sh('cat /run/n3x/fence-*/resetter')).split(' ')[0];
const swappedOut = async () => Number(/^pswpout (\d+)/m.exec(await n2.read('/proc/vmstat'))?.[1]);

/** The deadline on n2, in hundredths of a second since its boot, and the time until then. */
async function lease(): Promise<{ deadline: number; leftMs: number }> {
  const [deadline = 0, up = 0] = (await sh('sleep 1; cat /run/n3x/fence-*/deadline /proc/uptime'))
    .split(/\s+/)
    .map(Number);
  return { deadline, leftMs: deadline * 10 - up * 1000 };
}

/** Stops or continues the programs behind the disks of n2: the system, the swap, and `/usr`. */
async function signalDisks(signal: 'SIGSTOP' | 'SIGCONT'): Promise<void> {
  const folders = groupFolders(join(lab.place.group, 'n2', 'with'));
  for (const one of new Set((await Promise.all(folders.map(processesOf))).flat())) {
    const command = await readFile(`/proc/${one}/cmdline`, 'utf8').catch(() => '');
    if (/disk\.ts|virtiofsd/.test(command)) process.kill(one, signal);
  }
}

for (let round = 1; round <= 5; round++) {
  await t.test(`QEMU stops in time while its host swaps and its disks stall, round ${round}`, async (t) => {
    t.match(await n2.read(`/proc/${pid}/comm`), /qemu|microvm/);
    const before = await swappedOut();
    await sh(`rm -f /run/stopped; systemd-run -p StandardOutput=file:/run/stopped perl /srv/observer.pl ${pid}`);
    await n2.cable(false);
    const limits = `-p CPUWeight=1000 -p OOMScoreAdjust=1000 -p RuntimeMaxSec=${LEASE_SECONDS + 15} -p KillSignal=SIGKILL`;
    const { deadline, leftMs } = await lease();
    await Promise.all([sh(`systemd-run ${limits} perl /srv/hog.pl`), sleep(leftMs - STALL.beforeMs)]);
    await signalDisks('SIGSTOP');
    await sleep(STALL.forMs).finally(() => signalDisks('SIGCONT'));

    t.notMatch(await n2.console(), RESET, 'a host whose guests are frozen is not reset');
    if (!t.passing()) throw new Error('the host has lost its guest');
    const stopped = await slowly(
      'the observer has seen it stop',
      async () => Number(await n2.read('/run/stopped')) || false,
    );
    const lateMs = (stopped - deadline) * 10;
    t.comment(`it stopped ${lateMs} ms after the deadline`);
    t.ok(lateMs >= 0 && lateMs < MARGIN_MS, `within the margin of ${MARGIN_MS} ms`);
    const pages = (await swappedOut()) - before;
    t.ok(pages > 10_000, `the host has swapped ${pages} pages out`);
    await n2.cable(true);
    await slowly('it goes on', async () => (await executes()) && (await web()).phase === 'running');
  });
}

await t.test('n3xd replaces a resetter that is stopped or killed, and the host stays up', async (t) => {
  for (const signal of ['STOP', 'KILL']) {
    const former = await resetter();
    await sh(`kill -${signal} ${former}`);
    await slowly('there is another one', async () => (await resetter()) !== former);
  }
  await sleep((LEASE_SECONDS + RESET_SECONDS) * 1000);
  t.notMatch(await n2.console(), RESET);
  t.ok(await executes());
});

await t.test('with n3xd and all its watchdogs stopped, softdog resets the host before the VM is taken', async (t) => {
  await sh('n3xctl vm update web --host any --timeout 10m', n1);
  t.match(await sh('n3xctl host show n2 --timeout 10m', n1), /Fence: +works: .*kernel's watchdog \/dev\/watchdog0/);
  const { epoch } = (await web()).assignment ?? {};
  await sh("systemctl kill --signal=STOP n3xd.service 'n3x-fence-*' 'n3x-resetter-*'");
  await sleep((await lease()).leftMs + MARGIN_MS);
  t.ok(await executes(), 'the guest has outlived its lease');
  await until('the VM is taken', SLOW_MS, async () => (await web()).assignment?.epoch !== epoch);
  t.match(await n2.console(), RESET);
  await slowly('it runs again', async () => {
    const { phase, assignment } = await web();
    return phase === 'running' && assignment?.epoch !== epoch;
  });
});
