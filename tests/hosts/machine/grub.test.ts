/**
 * The real GRUB starts the entry that n3x asks for once, and the default after that. QEMU boots it from an EFI system partition. The
 * new system panics, and the old one turns the machine off.
 */
import { chmod, copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { exec } from '@n3x/agent/base/exec';
import { findBootLoader } from '@n3x/agent/drivers/system/boot-loader';
import { hostPlaces } from '@n3x/agent/drivers/system/places';
import t from 'tap';
import { grubMenu } from '../../nixos/grub-menu.ts';
import { missingForGrub } from '../requirements.ts';
import { must, run } from '../run-command.ts';
import { bootFirmware, makeKernel, NEW_VARIABLES } from './boot.ts';

const BOOT_MS = 600_000;
const SIZE = 128;
const START = 1;
const MODULES = ['part_gpt', 'fat', 'normal', 'configfile', 'search', 'search_fs_uuid', 'linux', 'loadenv', 'test'];
const INIT = `#!/bin/busybox sh
busybox mount -t devtmpfs dev /dev
busybox mount -t proc proc /proc
parameters=$(busybox cat /proc/cmdline)
echo "started $parameters" >/dev/console
case $parameters in *-new/init*) exit 1 ;; esac
busybox poweroff -f
`;

const missing = missingForGrub();
if (missing.length > 0) throw new Error(`GRUB cannot be tested here: ${missing.join('; ')}`);

const directory = await mkdtemp(join(tmpdir(), 'n3x-grub-'));
t.teardown(() => rm(directory, { recursive: true }));
const boot = join(directory, 'boot');
const disk = join(directory, 'disk.img');

function system(name: string) {
  const toplevel = `/nix/store/0-nixos-system-n1-${name}`;
  const files = { kernel: '/nix/store/kernel', initrd: '/nix/store/initrd' };
  const kernelParams = ['loglevel=4', 'console=ttyS0', 'panic=1'];
  return {
    name: `NixOS - Configuration 1 (2026-12-24 - ${name})`,
    init: `${toplevel}/init`,
    toplevel,
    kernelParams,
    ...files,
  };
}

async function makeInitrd(): Promise<void> {
  const root = join(directory, 'root');
  for (const folder of ['bin', 'dev', 'proc']) await mkdir(join(root, folder), { recursive: true });
  await writeFile(join(root, 'init'), INIT);
  await chmod(join(root, 'init'), 0o755);
  const pack = 'cp "$(command -v busybox)" "$0/bin/" && cd "$0" && find . | busybox cpio -o -H newc >"$1"';
  await must(['sh', '-c', pack, root, join(boot, 'kernels/initrd')]);
}

/** Makes the disk, with the content of /boot. */
async function makeDisk(): Promise<void> {
  await must(['truncate', '-s', `${SIZE}M`, disk]);
  await must(['sfdisk', '--quiet', disk], { input: `label: gpt\nstart=${START}MiB, type=uefi\n` });
  const offset = String((START * 2 ** 20) / 512);
  const size = String((SIZE - START - 1) * 1024);
  await must(['mkfs.vfat', '-F', '32', '-i', '12345678', '--offset', offset, disk, size]);
  const folders = ['EFI', 'grub', 'kernels'].map((folder) => join(boot, folder));
  await must(['mcopy', '-s', '-i', `${disk}@@${START}M`, ...folders, '::']);
}

t.test('GRUB starts a system once that panics, and then the default', async (t) => {
  for (const folder of ['EFI/BOOT', 'grub', 'kernels']) await mkdir(join(boot, folder), { recursive: true });
  await makeKernel(directory);
  await copyFile(join(directory, 'kernel'), join(boot, 'kernels/kernel'));
  await makeInitrd();
  const image = ['-O', 'x86_64-efi', '-p', '(hd0,gpt1)/grub', '-o', join(boot, 'EFI/BOOT/BOOTX64.EFI')];
  await must(['grub-mkimage', ...image, ...MODULES]);
  const menu = grubMenu('search --set=drive1 --fs-uuid 1234-5678', system('old'), [
    { name: 'NixOS - All configurations', entries: [system('old')] },
    { name: "NixOS - Profile 'n3xtrial'", entries: [system('new')] },
  ]);
  await writeFile(join(boot, 'grub/grub.cfg'), menu);

  const loader = await findBootLoader({ places: { ...hostPlaces(directory), boot }, exec }, system('old').toplevel);
  if (typeof loader === 'string') throw new Error(loader);
  t.equal(loader.name, 'GRUB');
  await loader.startOnce(system('new').toplevel);

  await makeDisk();
  const variables = join(directory, 'variables');
  await copyFile(NEW_VARIABLES, variables);
  const machine = ['-M', 'q35', '-cpu', 'Nehalem', '-m', '512M', '-nodefaults', '-display', 'none', '-serial', 'stdio'];
  const drive = [
    '-drive',
    `if=none,id=disk,format=raw,file=${disk}`,
    '-device',
    'virtio-blk-pci,drive=disk,bootindex=1',
  ];
  const qemu = ['qemu-system-x86_64', '-accel', 'tcg', ...machine, ...drive, ...bootFirmware(variables)] as const;
  const { code, stdout, stderr } = await run([qemu[0], ...qemu.slice(1)], { timeoutMs: BOOT_MS });
  t.equal(code, 0, stderr);
  const started = [...stdout.matchAll(/^started .*-(\w+)\/init/gm)].map(([, name]) => name);
  t.same(started, ['new', 'old'], stdout.slice(-2000));
});
