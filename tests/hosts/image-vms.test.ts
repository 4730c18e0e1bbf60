/** Image-based guests, in microvm.nix's units. `N3X_REBOOTS` says how often the installed one reboots. */
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { PACKAGE } from './host-root.ts';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';

const REBOOTS = Number(process.env['N3X_REBOOTS'] ?? 1);
const timeoutMs = 600_000;
const VARIABLE = '/sys/firmware/efi/efivars/Mine-12345678-1234-1234-1234-123456789abc';

const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const host = lab.host('n1');
const sh = (script: string) => host.must(['sh', '-ec', script], { timeoutMs });
const ctl = (line: string) => sh(`n3xctl --timeout 10m ${line}`);
const vmOf = (name: string) => host.ask<VmView>(`/v1/vms/${name}`);
const prints = (name: string, words: RegExp) =>
  until(`${name} prints ${words}`, timeoutMs, async () =>
    words.test(await sh(`cat ${STATE_DIRECTORY}/${name}/console.log`)),
  );
const boots = (name: string, count: number) =>
  prints(name, new RegExp(`boot ${count} of this disk.*n3x-guest-ready`, 's'));
await sh(`sh ${PACKAGE}/lib/n3x/examples/tiny-image/make.sh /srv/tiny; ssh-keygen -q -t ed25519 -N '' -f /srv/key`);

await t.test('an installer writes the disk, and reboots use up no restart', async (t) => {
  await ctl(
    'vm create own --iso /srv/tiny/installer.iso --disk 256M --memory 256M --tpm --ssh-key /srv/key.pub --wait',
  );
  const { pid } = (await vmOf('own')).status;
  await boots('own', 1);
  t.equal(await ctl('vm exec own -i /srv/key -- hostname'), 'own\n');
  await ctl(`vm exec own -i /srv/key -- sh -c 'printf "\\7\\0\\0\\0mine" >${VARIABLE}'`);
  for (let count = 1; count <= REBOOTS; count += 1) {
    await sh(`echo 'reboot -f' >${STATE_DIRECTORY}/own/console.in`);
    await boots('own', count + 1);
  }
  t.has((await vmOf('own')).status, { pid, startedAgain: undefined });
});

await t.test('CD-ROMs go out and in while it runs', async (t) => {
  const { pid } = (await vmOf('own')).status;
  const opened = async () => (await sh(`ls -l /proc/${pid}/fd`)).match(/\/images\//g)?.length ?? 0;
  t.equal(await opened(), 1);
  await ctl('vm update own --iso none --wait');
  t.equal(await opened(), 0);
  await ctl('vm update own --iso installer-iso --iso /srv/tiny/installer.iso --wait');
  t.equal(await opened(), 2);
});

await t.test('an export of the running VM has its UEFI variable, and is the same machine', async (t) => {
  const facts = (name: string) => ctl(`vm exec ${name} -i /srv/key -- cat /sys/class/dmi/id/product_uuid ${VARIABLE}`);
  const before = await facts('own');
  await ctl('vm export own /srv/own.tar');
  await ctl('vm stop own --wait');
  t.equal((await vmOf('own')).status.killed, undefined, 'the power button has ended it');
  t.match(await host.ctl(['volume', 'detach', 'own/n3x-tpm']), { code: 2, stderr: /--no-tpm/ });
  await ctl('vm import /srv/own.tar --as twin');
  await boots('twin', REBOOTS + 2);
  t.equal(await facts('twin'), before);
  await sh(`echo 'poweroff -f' >${STATE_DIRECTORY}/twin/console.in`);
  await until('it stays off', timeoutMs, async () => (await vmOf('twin')).phase === 'stopped');
  t.equal((await host.run(['pgrep', 'swtpm'])).code, 1);
  await ctl('vm delete own twin --yes --wait');
});

await t.test('a VM whose TPM has ended says so', async (t) => {
  await ctl('vm create safe --boot disk --firmware bios --tpm --disk 256M --memory 64M --stop-timeout 1s --wait');
  // Without a system the firmware resets the machine again and again, and a reset without its TPM ends QEMU.
  const { pid } = (await vmOf('safe')).status;
  const pause = `cd /proc/${pid}/cwd; socket=$(grep -zA1 -x -e -qmp /proc/${pid}/cmdline | sed -zn 's/^unix:\\([^,]*\\).*/\\1/p')
    printf '{"execute":"%s"}' qmp_capabilities stop query-status | socat -t 1 - UNIX-CONNECT:$socket,shut-none || true`;
  await until('it is paused', timeoutMs, async () => (await sh(pause)).includes('"paused"'));
  t.notMatch((await vmOf('safe')).status.message, /TPM/);
  await sh('pkill -KILL -x swtpm');
  await until('it says so', timeoutMs, async () => /its TPM has ended/.test((await vmOf('safe')).status.message));
  t.equal((await vmOf('safe')).phase, 'unhealthy');
  await ctl('vm delete safe --yes --wait');
});

await t.test('a guest boots by iPXE', async (t) => {
  await ctl('vm create node --boot net --firmware bios --disk 256M --memory 64M --net tap --stop-timeout 1s --wait');
  const [tap] = (await vmOf('node')).allocation.interfaceNames;
  await sh(`ip address add 10.99.0.1/24 dev ${tap}
    systemd-run dnsmasq -k -u root -p 0 -i ${tap} -z -l /run/leases -F 10.99.0.9,10.99.0.99 --enable-tftp --tftp-root=/srv/tiny -M netboot.0`);
  await t.resolves(prints('node', /booted from the network/));
});
