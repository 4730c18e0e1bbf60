/** What n3x adds to the machines of microvm.nix's runners, and what it corrects in them. */
import type { VmSpec } from '../model/vm.ts';

/** The balloon, without its address. It only takes pages that the guest reports as free, and never inflates. */
export const BALLOON = 'virtio-balloon-pci,id=balloon,free-page-reporting=on,guest-stats-polling-interval=10';

/**
 * The memory in MiB that the hypervisor of an inline guest is asked for. With exactly 2048, QEMU's boot ROM puts the end
 * of the initrd on the ACPI tables, and the guest hangs (microvm.nix, issue 171).
 */
export function bootableMemoryMib({ source, memoryMib }: VmSpec): number {
  return memoryMib === 2048 && source.kind === 'inline' && source.hypervisor === 'qemu' ? 2047 : memoryMib;
}

/** Hardware revision 2 on QEMU. Its devices are on PCI, so they leave the slots of a microVM to volumes and interfaces. */
export const HARDWARE_MODULE = `# Gives this guest a balloon that returns free memory to its host, and a watchdog.
{ config, lib, ... }:
let
  inherit (config) microvm;
in
{
  microvm.qemu.extraArgs =
    lib.optionals (lib.hasPrefix "microvm" microvm.qemu.machine) [ "-machine" "pcie=on" ]
    ++ lib.optionals (!microvm.balloon) [ "-device" "${BALLOON}" ]
    ++ [ "-device" "i6300esb" "-action" "watchdog=pause" ]
    # The vhost-net of older kernels lacks this feature, and a guest that uses it could not move there.
    ++ [ "-global" "virtio-net-device.queue_reset=off" ];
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
