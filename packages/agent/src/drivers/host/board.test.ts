import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { suggestedProfile } from '@n3x/core/model/host/hardware-text';
import t, { type Test } from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { readBoard } from './board.ts';
import { readDisks } from './disks.ts';

async function boardOf(t: Test, files: Record<string, string>) {
  const root = await scratch(t);
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
  const board = await readBoard(root);
  return { ...board, profile: suggestedProfile(board) };
}

t.test('made-up trees of sysfs give the three profiles', async (t) => {
  t.has(await boardOf(t, {}), { profile: 'generic', firmware: 'bios', watchdog: '' });
  const jetson = await boardOf(t, { 'sys/firmware/devicetree/base/model': 'NVIDIA Jetson Orin Nano Developer Kit\0' });
  t.has(jetson, { profile: 'jetson-orin-nano', firmware: 'other' });
  const mini = await boardOf(t, {
    'proc/cpuinfo': 'model name\t: Intel(R) N100\n',
    'sys/class/dmi/id/product_name': 'Default string\n',
    'sys/class/dmi/id/board_name': 'S12\x1b\n',
    'sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c': '\x06\0\0\0\x01',
    'sys/class/watchdog/watchdog0/identity': 'Software Watchdog\n',
    'sys/class/watchdog/watchdog1/identity': 'iTCO_wdt\n',
    'sys/class/net/bond0/address': '02:00:00:00:00:09\n',
    'sys/class/net/eno1/device': '',
    'sys/class/net/eno1/address': '02:00:00:00:00:09\n',
    'sys/class/net/eno1/bonding_slave/perm_hwaddr': '02:00:00:00:00:01\n',
  });
  t.same(mini, {
    profile: 'intel-n100',
    model: 'S12?',
    cpu: 'Intel(R) N100',
    firmware: 'uefi',
    secureBoot: true,
    watchdog: 'iTCO_wdt',
    macs: ['02:00:00:00:00:01'],
  });
});

t.test('a disk has the labels and pools of its partitions', async (t) => {
  const children = [
    { fstype: 'zfs_member', label: 'tank', partlabel: 'one' },
    { fstype: 'LVM2_member' },
    { fstype: 'linux_raid_member', label: 'box:0' },
    { fstype: 'bcache', mountpoint: '/iso' },
  ].map((part) => ({ ...part, size: 1 }));
  const blockdevices = ['mmcblk0', 'mmcblk0boot0', 'zd0'].map((kname) => ({ kname, type: 'disk', size: 1, children }));
  const disks = await readDisks(async ([program]) => {
    const stdout = program === 'pvs' ? '  pve\n' : JSON.stringify({ blockdevices });
    return { code: 0, signal: null, stdout, stderr: '', timedOut: false };
  }, true);
  t.same(
    disks.map(({ name, labels, pools, isMounted }) => [name, labels, pools, isMounted]),
    [['mmcblk0', ['one'], ['zfs:tank', 'lvm:pve', 'md:0', 'bcache'], true]],
  );
});
