# What nix/deploy.nix hands over for guests.nix. It adds macvtaps and credentials to the runner of ../own-data/flake.
{ collection }:
let
  inherit (builtins) attrNames attrValues concatMap concatStringsSep filter head mapAttrs;
  runner =
    { config, lib, pkgs, ... }:
    let
      inherit (config) microvm;
      macvtaps = filter (one: one.type == "macvtap") microvm.interfaces;
      network = config.systemd.network.networks.eth;
      routes = map (one: "${one.Destination},${one.Gateway or ""}") network.routes;
      arguments =
        map (one: "-netdev tap,id=m,fd=3 -device virtio-net-device,netdev=m,mac=${one.mac}") macvtaps
        ++ map (name: "-fw_cfg name=opt/${name},file=${microvm.credentialFiles.${name}}") (attrNames microvm.credentialFiles);
      node = one: "/dev/tap$(cat /sys/class/net/${one.id}/ifindex)";
      plain = microvm // {
        interfaces = filter (one: one.type == "tap") microvm.interfaces;
        kernelParams = [ "lab.network=${network.matchConfig.MACAddress}|${head network.address}|${concatStringsSep "+" routes}" ];
        extraArgsScript = "echo ${toString arguments}";
        preStart = lib.concatMapStrings (one: "exec 3<>${node one}") macvtaps;
      };
      made =
        if microvm.shares == [ ] then
          import /srv/wiki/tiny/runner.nix { inherit lib; inherit (pkgs) system; inherit (config.networking) hostName; microvm = plain; }
        else
          (import /srv/wiki/virtiofs.nix { inherit lib pkgs; config = config // { microvm = plain; }; }).microvm.runner.qemu;
      # A container has no udev, which would make the node.
      scripts = one: {
        macvtap-up = ''
          ip link add link ${one.macvtap.link} name ${one.id} address ${one.mac} up type macvtap mode bridge
          rm -f ${node one}
          mknod ${node one} c $(tr : ' ' </sys/class/net/${one.id}/macvtap/*/dev)
          chown microvm:kvm ${node one}
        '';
        macvtap-down = "ip link delete ${one.id}";
      };
      install = name: text: "install ${builtins.toFile name "#!/bin/bash -e\nPATH=$PATH:/usr/sbin:/usr/bin\n${text}"} $out/bin/${name}\n";
    in
    {
      microvm.runner.qemu = made.overrideAttrs (before: {
        buildCommand = before.buildCommand + concatStringsSep "" (concatMap (one: lib.mapAttrsToList install (scripts one)) macvtaps);
      }) // { inherit (made) toplevel; };
    };
  configs = mapAttrs (
    _: modules:
    (import /srv/wiki/tiny/nixos-system.nix {
      system = "x86_64-linux";
      modules = [ (import /srv/wiki/tiny/microvm-module.nix) runner ] ++ modules;
    }).config
  ) (import ./guests.nix);
in
{
  runners = map (config: config.microvm.declaredRunner) (attrValues configs);
  file = {
    version = 1;
    system = "x86_64-linux";
    collection = builtins.fromJSON collection;
    guests = mapAttrs (_: config: {
      runner = builtins.unsafeDiscardStringContext config.microvm.declaredRunner.outPath;
      facts = import ../../../nix/guest-facts.nix config;
      autostart = true;
      restartIfChanged = true;
      switches = false;
      prompts = false;
      updateFlake = null;
    }) configs;
  };
}
