/** What n3x adds to the machines of microvm.nix's runners, and what it corrects in them. */

import { nixValue } from '../base/nix-text.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** The options of the balloon. It only takes pages that the guest reports as free, and never inflates. */
export const BALLOON = 'id=balloon,free-page-reporting=on,guest-stats-polling-interval=10';

/**
 * Features of virtio cards that the taps or the vhost-net of older kernels lack, each with the version of QEMU that added it.
 * They are off, because a guest that uses one could not move to such a host.
 */
export const RARE_CARD_FEATURES = {
  queue_reset: '7.2',
  host_uso: '8.1',
  guest_uso4: '8.1',
  guest_uso6: '8.1',
  host_tunnel: '10.2',
  host_tunnel_csum: '10.2',
  guest_tunnel: '10.2',
  guest_tunnel_csum: '10.2',
} as const;

/**
 * The memory in MiB that the hypervisor of an inline guest is asked for. With exactly 2048, QEMU's boot ROM puts the end
 * of the initrd on the ACPI tables, and the guest hangs (microvm.nix, issue 171).
 */
export function bootableMemoryMib({ source, memoryMib }: VmSpec): number {
  return memoryMib === 2048 && source.kind === 'inline' && source.hypervisor === 'qemu' ? 2047 : memoryMib;
}

/**
 * Hardware revision 2 on QEMU. On the PCI bus of a microVM, the balloon would lie at the top of the host's physical addresses,
 * which the target of a live migration may lack. The watchdog lies below 4 GiB.
 */
export const HARDWARE_MODULE = `# Gives this guest a balloon that returns free memory to its host, and a watchdog.
hasRoomForBalloon:
{ config, lib, ... }:
let
  inherit (config) microvm;
  isMicro = lib.hasPrefix "microvm" microvm.qemu.machine;
  bus = if isMicro then "device" else "pci";
  # Older kernels of hosts lack these features of cards, so the guest could not move there.
  rare = ${nixValue(RARE_CARD_FEATURES, '  ')};
  isKnown = feature: builtins.compareVersions (microvm.qemu.package.version or "7.2") rare.\${feature} >= 0;
  turnOff = feature: lib.optionals (isKnown feature) [ "-global" "virtio-net-device.\${feature}=off" ];
in
{
  microvm.qemu.extraArgs =
    lib.optionals isMicro [ "-machine" "pcie=on" ]
    ++ lib.optionals (hasRoomForBalloon && !microvm.balloon) [ "-device" "virtio-balloon-\${bus},${BALLOON}" ]
    ++ [ "-device" "i6300esb" "-action" "watchdog=pause" ]
    ++ builtins.concatMap turnOff (builtins.attrNames rare);
}
`;

/** The events of the panic device: a panic, and the start of a crash kernel. The default depends on QEMU's version. */
export const PANIC_EVENTS = 'events=3';

/** What hardware revision 3 adds on QEMU. Its kernel may lack the driver, so n3xd looks for a panic on the console too. */
export const PANIC_MODULE = `# Gives this guest a device by which its kernel reports a panic.
{
  microvm.qemu.extraArgs = [ "-device" "pvpanic-pci,${PANIC_EVENTS}" "-action" "panic=pause" ];
}
`;

/** microvm.nix merges `extraConfig` into its own settings, where a list replaces the whole list. */
export const FIRECRACKER_MODULE = `# Makes firecracker pass on the guest's flushes, which it ignores by default, and take any number of vCPUs.
{ config, lib, options, ... }:
let
  inherit (config) microvm;
  drive = drive_id: path_on_host: is_read_only: {
    inherit drive_id path_on_host is_read_only;
    is_root_device = false;
    io_engine = microvm.firecracker.driveIoEngine;
    cache_type = if is_read_only then "Unsafe" else "Writeback";
  };
  ofVolume = at: volume: drive "volume\${toString at}" volume.image volume.readOnly;
in
{
  config =
    if options.microvm.firecracker or { } ? extraConfig then
      {
        microvm.firecracker.extraConfig = {
          drives = lib.mkDefault ([ (drive "store" "\${microvm.storeDisk}" true) ] ++ lib.imap0 ofVolume microvm.volumes);
          # With SMT, it refuses an odd number above one.
          machine-config = lib.mkIf (microvm.vcpu > 1 && lib.mod microvm.vcpu 2 == 1) { smt = lib.mkDefault false; };
        };
      }
    else
      { warnings = [ "n3x: with this microvm.nix, firecracker ignores flushes and a power cut loses writes: update microvm.nix" ]; };
}
`;
