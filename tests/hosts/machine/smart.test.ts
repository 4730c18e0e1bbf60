/** The real smartctl asks emulated disks, started by an n3xd whose unit lacks the rights for that. */
import type { Exec } from '@n3x/agent/base/exec';
import { askDisk } from '@n3x/agent/drivers/smart/smartctl';
import type { Warning } from '@n3x/core/model/warning/warning';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';

const LIMIT = { timeoutMs: 1_200_000 };
/** By serial number. The bits of the warning are reliability with read-only, and temperature. */
const DISKS = {
  good: 'nvme',
  failing: 'nvme,smart_critical_warning=12',
  hot: 'nvme,smart_critical_warning=2',
  ata: 'ide-hd,bus=ata.0',
  virtual: 'scsi-hd,bus=scsi.0',
};
const devices = [
  ...['-device', 'piix4-ide,id=ata', '-device', 'virtio-scsi-pci,id=scsi'],
  ...Object.entries(DISKS).flatMap(([name, device]) => [
    ...['-blockdev', `null-co,node-name=${name},read-zeroes=on`],
    ...['-device', `${device},drive=${name},serial=${name}`],
  ]),
];

t.setTimeout(3_600_000);
const files = { 'etc/systemd/system/n3xd.service.d/slow.conf': '[Service]\nTimeoutStartSec=20min\n' };
const lab = await Lab.start({ hosts: 1, kind: 'machine', devices, files: { n1: files } });
t.teardown(() => lab.destroy());
await lab.watch.stop();
const host = lab.host('n1');
const shell = (script: string) => host.must(['sh', '-ec', script], LIMIT);

await shell('modprobe -a ata_piix virtio_scsi sd_mod; until [ -e /dev/sda ] && [ -e /dev/sdb ]; do sleep 1; done');
await until('n3xd answers', LIMIT.timeoutMs, () => host.ask('/v1/local').catch(() => false));
await shell('n3xctl cluster init --timeout 20m');

const warnings = async () =>
  (await host.ask<{ items: Warning[] }>('/v1/warnings', 120_000)).items
    .filter(({ code }) => code.startsWith('Disk'))
    .map(({ code, message }) => `${code}: ${message.replace(/nvme\dn1/, 'nvme')}`);
const EXPECTED = [
  'DiskFailing: disk nvme (QEMU NVMe Ctrl, serial failing) is no longer reliable, and has become read-only: move its data away, and replace it',
  'DiskDegraded: disk nvme (QEMU NVMe Ctrl, serial hot) is too hot or too cold: check your backups, and watch it',
];

await t.test('n3xd warns of the two sick disks by itself', async (t) => {
  t.notMatch(await shell('systemctl show -P CapabilityBoundingSet n3xd'), /sys_admin|sys_rawio/);
  await until('there are two warnings', LIMIT.timeoutMs, async () => (await warnings()).length >= 2);
  t.same(await warnings(), EXPECTED);
  t.equal(await shell('systemctl list-units --failed --plain --no-legend "run-*"'), '');
});

// Not through doctor: on this emulated processor, its checks together take longer than their time limit.
await t.test('the ATA disk is healthy, and the virtual one has no SMART', async (t) => {
  const exec: Exec = async ([program, ...args]) => {
    const { code, stdout, stderr } = await host.run([program, ...args], LIMIT);
    return { code, stdout, stderr, signal: null, timedOut: false };
  };
  const types: Record<string, string> = {};
  for (const name of ['sda', 'sdb']) {
    const vendor = (await shell(`cat /sys/block/${name}/device/vendor`)).trim();
    const plain = { isEmpty: false, isUsb: false, isSuspended: false, activity: undefined };
    const disk = { ...plain, name, key: name, isAta: vendor === 'ATA' };
    types[vendor] = (await askDisk({ exec, program: '/usr/sbin/smartctl', hasUnit: true }, disk)).type;
  }
  t.same(types, { ATA: 'health', QEMU: 'none' });
});

await t.test('without the sick disks, the warnings end', async (t) => {
  await shell('for one in /sys/class/nvme/nvme?; do grep -q good $one/serial || echo 1 >$one/device/remove; done');
  const ending = until('the warnings end', LIMIT.timeoutMs, async () => {
    // n3xd would look at its disks only after half an hour.
    await host.ask('/v1/local/doctor', 120_000);
    return (await warnings()).length === 0;
  });
  await t.resolves(ending);
});
