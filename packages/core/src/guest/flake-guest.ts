/** Nix expressions that find a guest in a user's flake, and read how its host can reach it. */

import { nixString } from '../base/nix-text.ts';
import { parseAttribute } from '../model/vm/flake-attribute.ts';

/** The path from a flake to the NixOS configuration that an attribute names. That may be the guest's host. */
export function configurationPath(attribute: string): string {
  const { output, configuration } = parseAttribute(attribute);
  return `${output}.${nixString(configuration)}`;
}

/** The entry of `microvm.vms` that a VM gets if its attribute names a host. */
export function guestName(attribute: string, vm: string): string {
  return parseAttribute(attribute).guest ?? vm.slice(vm.indexOf('.') + 1);
}

/**
 * A Nix function of the configuration at {@link configurationPath}. It returns the evaluated `guest`, its `config`, and
 * the `path` from its argument to the guest. For a host without that guest it returns only `guests`, the names that the host has.
 */
export function findGuest(attribute: string, vm: string): string {
  return `system:
    let
      name = ${nixString(guestName(attribute, vm))};
      microvm = system.config.microvm or { };
      isGuest = !(microvm ? vms) || (microvm ? declaredRunner && microvm.guest.enable or true);
      block = microvm.vms.\${name};
      inBlock =
        if block.flake or null != null then [ "flake" "nixosConfigurations" name ]
        else if block.evaluatedConfig or null != null then [ "evaluatedConfig" ]
        else [ "config" ];
      at = path: rec { inherit path; guest = builtins.foldl' (set: key: set.\${key}) system path; inherit (guest) config; };
    in
    if ${parseAttribute(attribute).guest === undefined} && isGuest then at [ ]
    else if microvm ? vms.\${name} then at ([ "config" "microvm" "vms" name ] ++ inBlock)
    else { guests = builtins.attrNames (microvm.vms or { }); }`;
}

/**
 * A Nix function from a guest's `config` to its static addresses, some with a prefix length. It leaves out the guest's
 * tunnels, because on the host their addresses would lead to another machine. The same holds for all addresses of a guest
 * that has only user networking.
 */
export const STATIC_ADDRESSES = `config:
    let
      inherit (builtins) any attrValues concatMap elem filter;
      toList = value: if builtins.isList value then value else [ value ];
      devices = map (one: one.netdevConfig) (attrValues (config.systemd.network.netdevs or { }));
      inner = [ "lo" ] ++ map (one: one.Name) (filter (one: !(elem one.Kind [ "bond" "bridge" "vlan" ])) devices);
      isOuter = network: network.enable or true && !(any (name: elem name inner) (toList (network.matchConfig.Name or [ ])));
      ofNetwork = network:
        network.address or [ ]
        ++ toList (network.networkConfig.Address or [ ])
        ++ concatMap (one: toList (one.Address or one.addressConfig.Address or [ ])) (network.addresses or [ ]);
      ofInterface = one: map (entry: entry.address) (one.ipv4.addresses or [ ] ++ one.ipv6.addresses or [ ]);
    in
    concatMap ofNetwork (filter isOuter (attrValues (config.systemd.network.networks or { })))
    ++ concatMap ofInterface (attrValues (removeAttrs (config.networking.interfaces or { }) inner))`;
