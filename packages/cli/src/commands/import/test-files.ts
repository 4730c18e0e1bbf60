/** Made-up files of other managers, for tests. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

/** The uuid and the first MAC in all of them. */
export const UUID = '0d5c1f6e-7a42-4b1d-9c33-5e8f2a6b7c90';
export const MAC = 'bc:24:11:0a:0b:0c';

/** Windows on Proxmox, with a snapshot and a pending change. */
export const PROXMOX = `#Accounting
bios: ovmf
boot: order=scsi1;ide2;net0
cipassword: hunter2
cores: 2
efidisk0: tank:vm-101-disk-0,efitype=4m,pre-enrolled-keys=1,size=1M
ide2: local:iso/setup.iso,media=cdrom
machine: pc-q35-8.1
memory: 256
name: Books.Office
net0: e1000e=${MAC.toUpperCase()},bridge=vmbr0,firewall=1,tag=20
ostype: win11
sata0: tank:vm-101-disk-1,size=1M
scsi1: tank:vm-101-disk-2,iothread=1,size=1M
scsihw: virtio-scsi-single
smbios1: uuid=${UUID}
tpmstate0: tank:vm-101-disk-3,size=4M,version=v2.0

[PENDING]
cores: 8

[before]
memory: 128
scsi5: tank:vm-101-disk-9,size=1G
`;

/** A domain of libvirt that boots from its second disk. */
export const LIBVIRT = `<domain type='kvm'>
  <name>mail</name>
  <uuid>${UUID}</uuid>
  <memory>262144</memory>
  <vcpu current='2'>8</vcpu>
  <os>
    <type arch='x86_64' machine='q35'>hvm</type>
    <loader type='pflash' secure='yes'>OVMF_CODE_4M.secboot.fd</loader>
    <nvram template='OVMF_VARS_4M.fd'>vars.fd</nvram>
  </os>
  <devices>
    <disk type='file'><source file='a.raw'/><target dev='vda'/></disk>
    <disk type='file'><source file='b.raw'/><target dev='sda' bus='scsi'/><boot order='1'/></disk>
    <interface type='bridge'><mac address='${MAC}'/><source bridge='br0'/></interface>
    <hostdev type='pci'/>
  </devices>
</domain>
`;

/** The output of `incus config show --expanded`. */
export const INCUS = `architecture: x86_64
config:
  image.os: Debian
  limits.cpu: 0-0,3
  limits.memory: 256MB
  volatile.eth0.hwaddr: ${MAC}
  volatile.uuid: ${UUID}
devices:
  eth0: {network: incusbr0, type: nic}
  home: {path: /home, source: /srv/home, type: disk}
  root: {path: /, pool: default, type: disk}
  vtpm: {type: tpm}
`;

/** An export of {@link INCUS}. */
export function incusExport(
  disk: Buffer,
  variables: Buffer,
  tpm: Buffer,
  index = '',
  store = 'OVMF_VARS.4MB.ms.fd',
): Buffer {
  const instance = `name: wiki\ntype: virtual-machine\n${INCUS}`.replace(/^/gm, '    ');
  const entries = Object.entries({
    'backup/index.yaml': Buffer.from(`${index}config:\n  container:\n${instance}`),
    'backup/virtual-machine-snapshots/old.img': Buffer.alloc(700, 1),
    [`backup/virtual-machine/${store}`]: variables,
    'backup/virtual-machine/qemu.nvram': { linkTo: store },
    'backup/virtual-machine/tpm.vtpm/tpm2-00.permall': tpm,
    'backup/virtual-machine.img': disk,
  });
  const cwd = mkdtempSync(join(tmpdir(), 'n3x-export-'));
  try {
    for (const [name, content] of entries) {
      const path = join(cwd, name);
      mkdirSync(dirname(path), { recursive: true });
      if (Buffer.isBuffer(content)) writeFileSync(path, content);
      else symlinkSync(content.linkTo, path);
    }
    const args = ['-c', '--format=pax', '--blocking-factor=1', ...entries.map(([name]) => name)];
    return execFileSync('tar', args, { cwd, maxBuffer: Number.POSITIVE_INFINITY });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** The header of a store of UEFI variables, and nothing in it. */
export function emptyVariables(bytes = 540_672): Buffer {
  const store = Buffer.alloc(bytes);
  store.writeUInt32LE(bytes, 32);
  store.write('_FVH', 40);
  return store;
}
