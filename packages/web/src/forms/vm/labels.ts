/** The labels and hints with which the forms show the flags of a VM. */
import type { VmFlag } from '@n3x/cli/sdk/requests/flag-kinds';

/** By flag: its label, and a hint if its help in n3xctl names other flags or files. */
const FLAG_TEXTS: Readonly<Record<string, readonly [label: string, hint?: string]>> = {
  flake: ['Flake reference', 'like github:me/vms#web'],
  vcpu: ['vCPUs', 'the number of virtual processors'],
  memory: ['Memory', 'like 512M or 4G'],
  volume: ['Further disks', 'NAME:SIZE, or NAME:SIZE:/PATH to mount it'],
  forward: ['Forwarded ports', 'HOST:GUEST, like 8080:80 or 53:53/udp'],
  module: ['NixOS modules', 'FLAKE#ATTRIBUTE'],
  sshKey: ['Public ssh keys', 'they may log in as root'],
  host: ['Run only on this host', 'the name of a host'],
  label: ['Labels', 'KEY=VALUE'],
  after: ['Start after', 'VMs or sets that must be ready first, and that stop later'],
  afterTimeout: ['Time limit of the start order', 'after this time it starts without those VMs (default: 5m)'],
  hypervisor: ['Hypervisor'],
  cpu: ['CPU model'],
  secret: ['Secrets'],
  device: ['Devices', 'names from the page Devices'],
  share: ['Shared folders', 'NAME:/PATH, with a name from the page Devices'],
  nixpkgs: ['Own nixpkgs'],
  microvm: ['Own microvm.nix'],
  iso: ['CD-ROM'],
  boot: ['Boot order'],
  cloudInit: ['cloud-init', 'gives the guest its name, ssh keys and addresses'],
  os: ['Guest system', 'windows gets local time, and the interfaces of Hyper-V'],
  firmware: ['Firmware'],
  tpm: ['TPM 2.0', 'Windows 11 needs it'],
  machine: ['Machine type'],
  diskBus: ['Disk bus', 'for the disks without their own bus'],
  nic: ['Network card model', 'virtio is the fastest; e1000e needs no drivers in Windows'],
  netQueues: ['Queues of each card'],
  hardware: ['Hardware revision'],
  diskCache: ['Disk cache'],
  diskRate: ['Disk limit, data per second'],
  diskIops: ['Disk limit, operations per second'],
  net: ['Networks'],
  network: ['Reserved addresses', 'NETWORK, or NETWORK,address=IP'],
  zone: ['Run only in this zone', 'the name of a zone'],
  require: ['Required host labels', 'KEY=VALUE'],
  system: ['Architecture'],
  emulate: ['Allow emulation', 'hosts of x86_64 may emulate a guest of aarch64, which is slow'],
  feature: ['Required host features'],
  near: ['Run beside VMs with', 'a label, as KEY=VALUE'],
  apart: ['Keep apart from VMs with', 'a label, as KEY=VALUE'],
  atMost: ['Limits per host or zone'],
  strategy: ['Placement strategy'],
  prefer: ['Preferred host labels'],
  spread: ['Spread VMs with'],
  pack: ['Pack VMs with', 'prefer to run VMs with this label together: KEY=VALUE[:host|zone][:WEIGHT]'],
  costWeight: ['Weight of host costs'],
  switch: ['Update without a reboot'],
  priority: ['Priority'],
  sharedStorage: ['Paths that all hosts share'],
  carrySecrets: ['Its secrets follow it to other hosts'],
  backupExclude: ['Places that backups may lack'],
  reserve: ['Keep its vCPUs and memory while it is stopped'],
  hostAccess: ['It may use the network as its host'],
  disposable: ['Its disks are disposable'],
  failover: [
    'If its host fails',
    'restart it elsewhere, or wait with off, the default with disks. With stay, drains skip it too',
  ],
  hostLossGrace: ['Wait before a failover'],
  maxLoss: ['Maximum data loss in a failover'],
  ready: ['Boot check'],
  readyTimeout: ['Time limit of the boot'],
  health: ['Health check', 'written like the boot check, which is the default'],
  healthInterval: ['Time between health checks'],
  healthTimeout: ['Time limit of a health check'],
  healthFailures: ['Failures until unhealthy'],
  healthSuccesses: ['Successes until healthy'],
  restart: ['Restart when it ends'],
  restartMax: ['Maximum restarts'],
  restartWindow: ['Count restarts within'],
  restartUnhealthy: ['Restart when unhealthy for'],
  stopTimeout: ['Time limit of the shutdown'],
};

const capitalise = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** The label of a flag. A flag without an entry gets its name in words. */
export const labelOf = ({ name, long }: VmFlag): string =>
  FLAG_TEXTS[name]?.[0] ?? capitalise(long.slice(2).replaceAll('-', ' '));

/** The hint below its field. */
export const hintOf = ({ name, help, form }: VmFlag): string =>
  `${FLAG_TEXTS[name]?.[1] ?? help}${form.repeats ? '; one per line' : ''}`;
