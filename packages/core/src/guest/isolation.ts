/**
 * Derives the guest for the test of a backup from a user's own configuration. It keeps its MACs, disks and mount points,
 * so its system stays the same. But its links lead nowhere, and it writes only to its own directory.
 */

import { nixString } from '../base/nix-text.ts';
import type { Allocation } from '../model/vm/vm.ts';
import type { AttachedVolume } from '../model/volume/volume.ts';

/** Size in MiB of the empty image that replaces one without a size. */
const EMPTY_IMAGE_MIB = 1024;

/** Flags of the hypervisors that give a guest a link. */
const LINK_FLAGS = 'netdev|nic|net|tap-name|tap-fd|host-ip';

/** Why a runner that a host's configuration has built cannot be isolated. */
export const NO_TEST_OF_PREBUILT =
  'its host has built the guest, so n3x cannot take its links down for a test: check the backup with `n3xctl backup verify`';

/** The VM of a test. */
interface TestVm {
  readonly allocation: Allocation;
  readonly volumes?: readonly AttachedVolume[];
}

/**
 * A Nix function from an evaluated guest, as `nixosSystem` returns it, to the isolated one.
 *
 * - Each interface becomes a tap with a name of n3x, which no rule of the host matches. It stays down. cloud-hypervisor
 *   cannot use a tap that is down, so there it is up, but the host neither answers nor forwards.
 * - Each writable path outside the directory becomes an empty one in it. If it ends with the path of a restored volume,
 *   the configuration has spelled the original's directory in full, and it becomes that path. A restored volume from
 *   outside the directory follows its mount point.
 * - Forwarded ports, devices and the vsock id belong to the original.
 * - A link in the hypervisor's own settings cannot be replaced, so it fails the evaluation.
 */
export function isolatedGuest({ allocation: { cid }, volumes = [] }: TestVm): string {
  const restored = volumes.flatMap(({ declared }) =>
    declared === undefined || declared.path.startsWith('/') ? [] : nixString(declared.path),
  );
  return `guest: guest.extendModules {
      modules = [
        ({ config, lib, pkgs, ... }:
          let
            inherit (builtins) elemAt filter genList length substring stringLength;
            own = guest.config.microvm;
            force = lib.mkOverride 0;
            indexed = change: list: genList (at: change (toString at) (elemAt list at)) (length list);
            isOutside = path: !lib.hasPrefix "/nix/store/" "\${toString path}/" && builtins.match "/.*|(.*/)?[.][.](/.*)?" (toString path) != null;
            endsWith = end: text: stringLength text > stringLength end && substring (stringLength text - stringLength end) (stringLength end) text == end;
            inside = fallback: path: builtins.head (filter (one: endsWith "/\${one}" path) [ ${restored.join(' ')} ] ++ [ fallback ]);
            isWritten = path: one: !(one.readOnly or false) && isOutside path;
            image = at: one: inside "outside-\${at}.img" one.image;
            source = at: one: inside "outside-\${at}" one.source;
            moved = builtins.concatLists (
              indexed (at: one: lib.optional (isWritten one.image one) { from = one.image; to = image at one; }) own.volumes
              ++ indexed (at: one: lib.optional (isWritten one.source one) { from = one.source; to = source at one; }) own.shares
            );
            socket = path: if path != null && isOutside path then baseNameOf path else path;
            taps = indexed (at: one: { type = "tap"; id = "n3-t${cid}-\${at}"; inherit (one) mac; }) own.interfaces;
            words = toString (config.microvm.\${own.hypervisor}.extraArgs or [ ]);
            isForeign = link: !builtins.any (tap: tap.id == link.host_dev_name or "") taps;
            hasOtherLink = builtins.match "(.* )?--?(${LINK_FLAGS})[= ].*" (builtins.replaceStrings [ "-nic none" "-net none" ] [ "" "" ] words) != null
              || own.hypervisor == "firecracker" && builtins.any isForeign (config.microvm.firecracker.extraConfig.network-interfaces or [ ]);
            refusal = "a test could join the original's network through the extraArgs or extraConfig of microvm.\${own.hypervisor}: declare its links in microvm.interfaces, or check the backup with \`n3xctl backup verify\`";
            ip = if pkgs ? iproute2 then "\${pkgs.iproute2}/bin/ip" else "ip";
            queues = lib.optionalString (config.microvm.declaredRunner.passthru.tapMultiQueue or false) " multi_queue";
            deaf = id: ''
              [ ! -e /proc/sys/net/ipv6/conf/\${id} ] || echo 1 >/proc/sys/net/ipv6/conf/\${id}/disable_ipv6
              echo 0 >/proc/sys/net/ipv4/conf/\${id}/forwarding
              echo 1 >/proc/sys/net/ipv4/conf/\${id}/rp_filter
              \${ip} link set \${id} arp off up
            '';
            tapUp = { id, ... }: ''
              \${ip} link delete \${id} 2>/dev/null || true
              \${ip} tuntap add name \${id} mode tap user microvm vnet_hdr\${queues}
            '' + lib.optionalString (own.hypervisor == "cloud-hypervisor") (deaf id);
            scripts = {
              tap-up = "set -eu\\n" + lib.concatMapStrings tapUp taps;
              tap-down = lib.concatMapStrings ({ id, ... }: "\${ip} link delete \${id} 2>/dev/null || true\\n") taps;
            };
            hostScripts = filter (name: own.binScripts ? \${name}) [ "tap-up" "tap-down" "macvtap-up" "macvtap-down" "pci-setup" ];
          in
          {
            microvm = {
              interfaces = force taps;
              binScripts = lib.genAttrs hostScripts (_: lib.mkOverride 1 "#!/bin/sh\\n") // lib.optionalAttrs (taps != [ ]) (lib.mapAttrs (_: force) scripts);
              forwardPorts = force [ ];
              devices = force [ ];
              vsock.cid = force (if own.vsock.cid == null then null else ${cid});
              registerWithMachined = force false;
              socket = force (socket own.socket);
              preStart = force (if hasOtherLink then throw refusal else builtins.replaceStrings (map (one: one.from) moved) (map (one: one.to) moved) own.preStart);
              volumes = force (indexed (at: one:
                if !isWritten one.image one then one
                else one // { image = image at one; autoCreate = true; size = if one.autoCreate then one.size else ${EMPTY_IMAGE_MIB}; }
                  // lib.optionalAttrs (one ? imageType) { imageType = "raw"; }
              ) own.volumes);
              shares = force (indexed (at: one:
                one // { socket = socket one.socket; } // lib.optionalAttrs (isWritten one.source one) { source = source at one; }
              ) own.shares);
            };
          })
      ];
    }`;
}
