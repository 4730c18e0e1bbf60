# What microvm.nix and NixOS call the options of a table, each with the advice for a user who writes that.
lib: table:
let
  names = {
    memory = [ "mem" "memorySize" ];
    vcpu = [ "cores" "cpus" "vcpus" ];
    disk = [ "diskSize" ];
    net = [ "interfaces" ];
    forwards = [ "forwardPorts" "ports" ];
    power = [ "autostart" "autoStart" "enable" ];
    modules = [ "config" ];
    sshKeys = [ "authorizedKeys" ];
    mountPoint = [ "mount" ];
    fsType = [ "fs" ];
    hostPort = [ "host" "from" ];
    guestPort = [ "guest" "containerPort" ];
    protocol = [ "proto" ];
    link = [ "macvtap" ];
    gateway = [ "defaultGateway" ];
    dns = [ "nameservers" ];
    keyFile = [ "passwordFile" ];
    credentialsFile = [ "environmentFile" ];
    at = [ "startAt" "dates" "timerConfig" ];
    timeZone = [ "timezone" ];
    keep = [ "pruneOpts" ];
    source = [ "url" ];
    sha256 = [ "hash" ];
  };
in
lib.concatMapAttrs (own: others: lib.genAttrs others (_: "use `${own}'")) (builtins.intersectAttrs table names)
// lib.optionalAttrs (table ? mac) { id = "leave it out, because n3x names the interfaces on its hosts"; }
// lib.optionalAttrs (table ? mountPoint && !(table ? size)) (
  lib.genAttrs [ "source" "tag" "proto" ] (_: "declare the folder in `devices', and write `shares.DEVICE = \"/PATH\"'")
)
