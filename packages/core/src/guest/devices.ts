/**
 * The part of a runner for devices and shared folders. A runner is the same on every host, so it only names a file in
 * the VM's state directory. n3xd writes that before each start (`runner/device-config.ts`).
 */

import { nixString } from '../base/nix-text.ts';
import { claimedDevices, sharesOf } from '../model/device/device-uses.ts';
import type { VmSpec } from '../model/vm/vm.ts';

/** The file for QEMU's `-readconfig`. */
export const DEVICES_FILE = 'devices.cfg';

/** A comment for the runner's script. With other devices it is another runner, so the VM restarts. */
export function devicesComment(spec: VmSpec): string {
  const shares = sharesOf(spec).map(({ name, mountPoint }) => `${name}:${mountPoint}`);
  return `# Its devices: ${[...claimedDevices(spec), ...shares].join(' ')}\n`;
}

/** QEMU's options for memory that virtiofsd can map. */
export function sharedMemory(mib: string | number): [string, string][] {
  return [
    ['-object', `memory-backend-memfd,id=n3x-memory,size=${mib}M,share=on`],
    ['-machine', 'memory-backend=n3x-memory'],
  ];
}

/** microvm.nix overrides its QEMU to get the variant for NixOS's tests, which has no libusb. This one stays as caches have it. */
const WITH_USB = `  imports = [
    ({ options, pkgs, ... }: let qemu = (microvm.vmHostPackages or pkgs).qemu_kvm; in {
      config = lib.optionalAttrs (options.microvm.qemu or { } ? package) {
        microvm.qemu.package = lib.mkOverride 1100 (qemu // { override = _: qemu; });
      };
    })
  ];
`;

/** The module of a guest with devices. */
export function devicesModule(spec: VmSpec): string {
  const shares = sharesOf(spec);
  const memory = shares.length === 0 ? [] : sharedMemory(`\${toString microvm.mem}`).flat();
  const mounts = shares.map(
    ({ name, mountPoint }) =>
      `  fileSystems.${nixString(mountPoint)} = { device = "${name}"; fsType = "virtiofs"; };\n`,
  );
  const usb = claimedDevices(spec).length === 0 ? '' : WITH_USB;
  return `# Gives this VM the devices and folders that its host has prepared.
{ config, lib, ... }:
let
  inherit (config) microvm;
in
{
  microvm.preStart = ${nixString(devicesComment(spec))};
  microvm.qemu.extraArgs =
    # This machine has no PCI bus unless it is asked for one.
    lib.optionals (lib.hasPrefix "microvm" microvm.qemu.machine) [ "-machine" "pcie=on" ]
    # With shares of a module, microvm.nix shares the memory itself.
    ++ lib.optionals (microvm.shares == [ ]) [ ${memory.map((word) => `"${word}" `).join('')}]
    ++ [ "-readconfig" "${DEVICES_FILE}" ];
${usb}${mounts.join('')}}
`;
}
