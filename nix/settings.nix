# Finds the settings of n3xd whose changes need a restart. Needs no nixpkgs.
let
  # Keys that n3xd applies at a reload, as marked in docs/reference/configuration.md.
  reloadable = [
    "labels"
    "capacity.vcpu"
    "capacity.memory"
    "reserve.vcpu"
    "reserve.memory"
    "overcommit.vcpu"
    "overcommit.memory"
    "cost"
    "api.listen"
    "api.names"
    "api.urls"
    "api.pinned"
    "api.certificate_file"
    "api.key_file"
    "api.trusted_proxies"
    "metrics.listen"
    "metrics.token_file"
    "metrics.textfile"
    "metrics.vm_usage"
    "volumes.copy_mib_per_second"
    "nix.binary"
    "nix.user"
    "nix.nixpkgs"
    "nix.microvm"
    "nix.extra_config"
    "nix.build_timeout"
    "nix.max_builds"
    "nix.standby_space"
    "trace.endpoint"
    "trace.headers_file"
    "trace.ca_file"
    "trace.sample_changes"
    "trace.sample_reads"
    "log.level"
  ];
  without =
    prefix: settings:
    builtins.listToAttrs (
      builtins.concatMap (
        name:
        let
          key = prefix + name;
          value = settings.${name};
          rest = without "${key}." value;
        in
        if builtins.elem key reloadable then
          [ ]
        else if !builtins.isAttrs value then
          [ { inherit name value; } ]
        # Drop empty tables.
        else if rest == { } then
          [ ]
        else
          [
            {
              inherit name;
              value = rest;
            }
          ]
      ) (builtins.attrNames settings)
    );
in
{
  inherit reloadable;
  # Settings without the reloadable ones.
  needRestart = without "";
}
