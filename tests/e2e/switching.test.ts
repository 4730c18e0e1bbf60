/** Updates without a reboot, in an emulated guest with Debian's systemd. `tests/debian/like-nixos.ts` says what is real. */
import { once } from 'node:events';
import { readdir, readFile, readlink } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { signalProcess } from '@n3x/agent/base/exec';
import { testPort } from '@n3x/agent/transport/test-port';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { inGuest, type System, writeSystem } from '../debian/like-nixos.ts';
import { Cluster, type Host, type Run, until } from './cluster.ts';

const SLOW_MS = 600_000;
t.setTimeout(60 * 60_000);

const cluster = await Cluster.formed(3);
t.teardown(() => cluster.destroy());
const port = await testPort();

const anyHost = (): Host => cluster.hosts.find(({ running }) => running) ?? cluster.host(0);
const hostOf = ({ hostName }: VmView): Host => cluster.hosts.find(({ name }) => name === hostName) ?? cluster.host(0);
const web = () => anyHost().vm('web');
const ctl = (line: string) => anyHost().ctl(line.split(' '), { timeoutMs: SLOW_MS });
const ok = (line: string) => anyHost().ok(line.split(' '), { timeoutMs: SLOW_MS });

async function update(system: System, flags = '--wait --timeout 10m'): Promise<Run> {
  return await ctl(`vm update web --module ${await writeSystem(cluster.directory, system)} ${flags}`.trim());
}

/** The VM once it runs a build that has proved itself. */
function settled(): Promise<VmView> {
  return until('web has settled', SLOW_MS, async () => {
    const vm = await web();
    const { switching, failedUnits } = vm.status;
    return vm.phase === 'running' && (vm.revision?.state ?? 'ready') === 'ready' && !switching && failedUnits && vm;
  });
}

/** The version that runs in the guest, and the id of its boot. */
async function guestNow(vm?: VmView): Promise<{ version: string | undefined; boot: string | undefined }> {
  const said = await inGuest(vm ?? (await web()), 'cat /proc/sys/kernel/random/boot_id /run/app/version');
  const [boot, version] = said.split('\n');
  return { version, boot };
}

const first = await writeSystem(cluster.directory, { version: '1' });
// With this grace, the guest is not frozen while its n3xd is dead.
const flags = '--memory 512M --no-ssh --host-loss-grace 10m --ready-timeout 5m';
await ok(`vm create web ${flags} --forward ${port}:7 --module ${first} --wait --timeout 10m`);
await until('the guest has listed its units', SLOW_MS, async () => (await web()).status.failedUnits?.length === 1);
const { boot } = await guestNow();
const socket = connect(port, '127.0.0.1');
t.teardown(() => socket.destroy());

async function echoes(text: string): Promise<boolean> {
  socket.write(text);
  return String(await once(socket, 'data', { signal: AbortSignal.timeout(SLOW_MS) })) === text;
}

await t.test('a switch changes one service, and a connection to another stays', async (t) => {
  t.ok(await echoes('a'));
  t.match((await update({ version: '2' }, '--dry-run')).stdout, /rebuilds and restarts/, 'only with the flag');
  t.match((await update({ version: '2' }, '--switch --dry-run')).stdout, /rebuilds and switches in place/);
  // Like the first health check of a container, this unit fails during the switch.
  await inGuest(
    await web(),
    `systemd-run --unit=${'c'.repeat(64)}-1f sh -c 'until grep -q 2 /run/app/version; do sleep 1; done; false'`,
  );
  const done = await update({ version: '2' }, '--switch --wait --timeout 10m');
  t.equal(done.code, 0, done.stderr);
  t.same(await guestNow(), { version: '2', boot });
  t.ok(await echoes('b'));
  const vm = await web();
  t.equal(vm.status.switchedRunner, vm.status.currentRunner);
  t.equal(vm.revision?.runner, vm.status.currentRunner);
  t.match(await ok('vm show web -o wide'), /Failed units: +old\.service\n[\s\S]*Switched to: +the runner above\n/);
  const sent = JSON.parse((await hostOf(vm).log()).split('\n').findLast((line) => line.includes('switchSent')) ?? '');
  t.equal(sent.paths, 3, 'the service, the units and the system');
  t.ok(sent.closurePaths > sent.paths);
  t.equal(await inGuest(vm, "systemctl list-units --no-legend 'n3x-switch-*'"), '', 'no timer is left');
});

await t.test('further switches need no further overlay, and no system in the store of the host', async (t) => {
  for (const version of ['3', '4']) {
    const done = await update({ version, store: 'image' });
    t.equal(done.code, 0, done.stderr);
    t.same(await guestNow(), { version, boot });
  }
  const vm = await web();
  t.equal(
    await inGuest(vm, "grep -c ' /nix/store ' /proc/mounts; touch /nix/store/x 2>/dev/null || echo read-only"),
    '2\nread-only',
  );
  t.notOk((await readdir(join(hostOf(vm).stateDirectory, 'web'))).includes('.unpacked'));
});

await t.test('a newly failed unit takes the update back, and so does a user', async (t) => {
  t.match(await update({ version: 'bad' }), {
    code: 1,
    stderr: /rolled back to generation \d+: app\.service failed in the guest/,
  });
  t.same(await guestNow(await settled()), { version: '4', boot });
  await ok('vm rollback web --to 3 --wait --timeout 10m');
  t.same(await guestNow(), { version: '3', boot });
  t.ok(await echoes('c'));
});

await t.test(
  'a unit that is slow to fail again fails no update, and a service that NixOS leaves alone is named',
  async (t) => {
    await ok('vm update web --ready-timeout 40s');
    await inGuest(await settled(), ': >/run/slow');
    const done = await update({ version: 'later', restarts: false });
    t.equal(done.code, 0, done.stderr);
    t.match(done.stderr, /NixOS leaves app\.service on the previous version/);
    const vm = await web();
    t.same(await guestNow(vm), { version: '3', boot });
    await inGuest(vm, 'rm /run/slow; systemctl kill old.service; systemctl start old.service');
    await update({ version: '3' });
  },
);

await t.test('the guest goes back by itself when n3xd is killed halfway', async (t) => {
  const vm = await settled();
  const host = hostOf(vm);
  const record = join(host.stateDirectory, 'web/guest-switch.json');
  const system = await inGuest(vm, 'readlink /run/current-system');
  await update({ version: 'bad' }, '');
  await until('the activation has begun', SLOW_MS, async () => {
    const { id, phase } = JSON.parse(await readFile(record, 'utf8'));
    return phase === 'activating' && (await inGuest(vm, `head -n 1 /run/n3x-switch/${id}.log`)) === 'armed';
  });
  await host.kill('SIGKILL');
  await until(
    'the bad system runs',
    SLOW_MS,
    async () => (await inGuest(vm, 'readlink /run/current-system')) !== system,
  );
  await until('the guest has gone back', SLOW_MS, async () => (await guestNow(vm)).version === '3');
  await host.start();
  const after = await settled();
  t.same(await guestNow(after), { version: '3', boot });
  t.match(await ok('vm history web'), /failed .*rolled back by itself/);
  t.ok(await echoes('d'));
  await ok('vm update web --ready-timeout 5m --host-loss-grace default');
});

await t.test('a switch that cuts the network goes back, without a probe in the spec', async (t) => {
  await ok('vm update web --ready-timeout 40s');
  t.match(await update({ version: 'cut' }), { code: 1, stderr: /rolled back .*tcp port 7: .*it answered before/ });
  t.same(await guestNow(await settled()), { version: '3', boot });
  await ok('vm update web --ready-timeout 5m');
});

await t.test('a guest that must reboot says why, and a failed unit fails that update too', async (t) => {
  t.match(await update({ version: 'bad', refuses: true }), { code: 1, stderr: /app\.service failed in the guest/ });
  t.equal((await guestNow(await settled())).version, '3');
  t.match(await ok('events --name web --lines 100'), /RebootNeeded: .*because a pre-switch check of NixOS has failed/);
  const flags = '--forward none --net none';
  t.match(
    (await update({ version: '5' }, `${flags} --dry-run`)).stdout,
    /rebuilds and restarts, because of networks, ports/,
  );
  await update({ version: '5' }, `${flags} --wait --timeout 10m`);
  t.match(
    await ok('vm show web'),
    /Had to reboot: +for generation \d+, because the update changes its networks, ports\n/,
  );
});

await t.test('a switched guest migrates live and switches again, and a failover boots its new system', async (t) => {
  const { boot } = await guestNow(await settled());
  await update({ version: '6' });
  const before = await settled();
  await ok('vm migrate web --live --wait --timeout 10m');
  const moved = await settled();
  t.not(moved.hostName, before.hostName);
  t.same(await guestNow(moved), { version: '6', boot });
  t.equal(await readlink(join(hostOf(moved).stateDirectory, 'web/booted')), before.status.bootedRunner);
  await update({ version: '7' });
  const last = await settled();
  t.same(await guestNow(last), { version: '7', boot });

  await hostOf(last).kill('SIGKILL');
  signalProcess(last.status.pid ?? Number.NaN, 'SIGKILL');
  await until('it has failed over', SLOW_MS, async () => ![null, last.hostName].includes((await web()).hostName));
  const elsewhere = await settled();
  t.equal(elsewhere.status.bootedRunner, last.status.switchedRunner);
  t.equal((await guestNow(elsewhere)).version, '7');
});

await t.test("with the host's store, nothing is sent, and every system since the boot has a root", async (t) => {
  const rebooted = await update({ version: '8', store: 'host' }, '--switch --wait --timeout 10m');
  if (!t.equal(rebooted.code, 0, rebooted.stderr)) return t.comment(await ok('vm logs web --lines 400'));
  const { boot } = await guestNow(await settled());
  const runners: (string | undefined)[] = [];
  for (const version of ['9', '10', '11']) {
    await update({ version, store: 'host' });
    const vm = await settled();
    t.same(await guestNow(vm), { version, boot });
    runners.push(vm.status.currentRunner);
  }
  const vm = await web();
  t.equal(await inGuest(vm, "grep -c ' /nix/store ' /proc/mounts"), '1');
  const { rootsDirectory } = hostOf(vm);
  const roots = async () => (await readdir(rootsDirectory)).filter((name) => name.startsWith('.switched-')).sort();
  const rooted = async (name: string) => await readlink(await readlink(join(rootsDirectory, name)));
  t.same(await Promise.all((await roots()).map(rooted)), runners);
  await ok('vm stop web --wait');
  t.same(await roots(), []);
});
