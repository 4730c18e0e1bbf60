/**
 * Builds the seed of an image-based VM: the files for cloud-init's NoCloud data source. n3x's settings are vendor-data,
 * so the user-data stays the user's and overrides them. They are written as JSON, which is valid YAML and keeps every
 * string value a string.
 */
import { guestNetworks } from '../guest/network.ts';
import { SECRETS_MARK } from '../guest/secrets.ts';
import { machineIdOf } from '../model/vm/machine-id.ts';
import { localName } from '../model/vm/vm-name.ts';
import { FORGET_OLD_HOST_NAMES, setMachineIdLine } from './guest-identity.ts';
import { disksOf, type Machine, SECRETS_SERIAL } from './qemu-arguments.ts';
import { keysHook } from './seed-keys.ts';

type SeedInput = Omit<Machine, 'machineType' | 'hardware'> & {
  /** Whether it comes from a backup or an export. Its original may still run. */
  readonly isRestored?: boolean;
};

/** n3x's settings for cloud-init. */
const SETTINGS = {
  // `vm ssh` logs in as root.
  disable_root: false,
  manage_etc_hosts: 'localhost',
  // A restored VM is the same instance with other MACs and addresses.
  updates: { network: { when: ['boot'] } },
};

/** A shell function that prints the path of the disk with this serial number. */
const FIND_DISK = `disk() { lsblk -dnpo NAME,SERIAL | while read -r path serial; do [ "$serial" != "$1" ] || echo "$path"; done; }`;
/**
 * A shell function that covers the mount point of a failed mount with a read-only tmpfs, so that data for a volume does
 * not end up on the root disk.
 */
const BLOCK_MOUNT_POINT = `block() { mount -t tmpfs -o ro n3x-failed "$1"; echo "n3x: cannot mount the volume for $1" >/dev/console; }`;

/**
 * Returns the script that mounts and grows volumes, mounts shares and secrets, and sets routes and a clone's machine
 * id. It runs early in every boot, so that it also finds a volume that was added later.
 */
function bootHook({ source, spec, allocation, instanceId, isClone }: SeedInput): string {
  const mounted = disksOf(source).flatMap(({ mountPoint, ...disk }) => (mountPoint ? { ...disk, mountPoint } : []));
  // Shorter paths are mounted first, so that parents precede their children. A mount point contains no quotes.
  const lines = mounted
    .sort((a, b) => a.mountPoint.length - b.mountPoint.length)
    .map(({ serial, mountPoint, fsType }) => {
      const disk = `"$(disk ${serial})"`;
      const path = `'${mountPoint}'`;
      const grow = { xfs: `xfs_growfs ${path}`, btrfs: `btrfs filesystem resize max ${path}`, vfat: 'true' };
      const growth = fsType === 'xfs' || fsType === 'btrfs' || fsType === 'vfat' ? grow[fsType] : `resize2fs ${disk}`;
      const mount = `mount ${fsType === 'xfs' ? '-o nouuid ' : ''}${disk} ${path}`;
      return `mountpoint -q ${path} || if mkdir -p ${path} && ${mount}; then ${growth}; else block ${path}; fi`;
    });
  for (const { name, mountPoint } of source.shares?.toSorted((a, b) => a.mountPoint.length - b.mountPoint.length) ??
    []) {
    const path = `'${mountPoint}'`;
    lines.push(`mountpoint -q ${path} || { mkdir -p ${path} && mount -t virtiofs ${name} ${path}; } || block ${path}`);
  }
  if (isClone) lines.push(setMachineIdLine(machineIdOf(instanceId).replaceAll('-', '')));
  // Add the on-link routes by hand, because cloud-init passes `on-link` only to netplan.
  for (const { position, routes } of guestNetworks(source, allocation)) {
    for (const { to, via } of routes.filter(({ isOnLink }) => isOnLink))
      lines.push(`command -v netplan >/dev/null || ip route replace ${to} via ${via} dev eth${position} onlink`);
  }
  if (spec.secrets !== undefined) {
    const path = '/run/n3x/secrets';
    const unpack = `tar -xf "$(disk ${SECRETS_SERIAL})" -C ${path} && rm ${path}/${SECRETS_MARK}`;
    lines.push(
      `mountpoint -q ${path} || { mkdir -p ${path} && mount -t ramfs -o mode=0700 ramfs ${path} && ${unpack}; }`,
    );
  }
  return ['#!/bin/sh', FIND_DISK, BLOCK_MOUNT_POINT, FORGET_OLD_HOST_NAMES, ...lines, ''].join('\n');
}

/**
 * Returns the network configuration, in version 2 of cloud-init's format. An interface without an address from n3x uses
 * DHCP.
 */
function networkConfig({ source, allocation, isClone, isRestored }: SeedInput): object {
  // By default netplan uses the machine id as its DHCP client id. A restored VM has its original's machine id, and so
  // has a clone at its first boot, so these use their MAC. Other guests keep the default, because a change would lose
  // their lease.
  const dhcp = { dhcp4: true, ...((isClone || isRestored) && { 'dhcp-identifier': 'mac' }) };
  const networks = guestNetworks(source, allocation);
  const ethernets = allocation.macs.map((macaddress, position) => {
    const allocated = networks.find((one) => one.position === position);
    const settings = allocated && {
      addresses: allocated.addresses,
      routes: allocated.routes.flatMap(({ to, via, isOnLink }) =>
        via ? { to, via, ...(isOnLink && { 'on-link': true }) } : [],
      ),
      nameservers: { addresses: allocated.dns, search: allocated.domains },
      mtu: allocated.mtu,
    };
    const name = `eth${position}`;
    const chosen = allocated?.usesDhcp ? { dhcp4: true, 'dhcp-identifier': 'mac' } : settings;
    return [name, { match: { macaddress }, 'set-name': name, ...(chosen ?? dhcp) }];
  });
  return ethernets.length === 0 ? { config: 'disabled' } : { version: 2, ethernets: Object.fromEntries(ethernets) };
}

/** The text of each file on the seed. */
export function seedFiles(machine: SeedInput): Record<string, string> {
  const { name, source, boot, instanceId } = machine;
  const json = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;
  const { passwordHash: password } = boot;
  const login = password && { chpasswd: { expire: false, users: [{ name: 'root', password, type: 'hash' }] } };
  const parts = [
    { type: 'text/cloud-config', content: `#cloud-config\n${json({ ...SETTINGS, ...login })}` },
    { type: 'text/cloud-boothook', filename: 'n3x', content: bootHook(machine) },
    ...keysHook(machine).map((content) => ({ type: 'text/cloud-boothook', filename: 'n3x-keys', content })),
  ];
  return {
    'meta-data': json({
      'instance-id': instanceId,
      'local-hostname': localName(name),
      'public-keys': source.sshKeys ?? [],
    }),
    'user-data': boot.userData ?? '#cloud-config\n{}\n',
    'vendor-data': `#cloud-config-archive\n${json(parts)}`,
    'network-config': json(networkConfig(machine)),
  };
}
