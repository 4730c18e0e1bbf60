# Flake references to the nixpkgs and microvm.nix that a host is built from, for its guests. Each is a path in the Nix store
# that the host's system refers to. So it is there without a download, and a source that is in the store is not copied.
{
  config,
  lib,
  options,
  pkgs,
}:
let
  # The path as a string that depends on its store path. Interpolation would copy a path value, also from the store.
  stored =
    path:
    let
      text = toString path;
      top = builtins.match "(${builtins.storeDir}/[^/]+).*" text;
    in
    if top == null then
      "${/. + builtins.unsafeDiscardStringContext text}"
    else
      builtins.appendContext text { ${builtins.unsafeDiscardStringContext (lib.head top)}.path = true; };

  # Seconds since 1970 at the start of a day from 1970 to 2099.
  secondsAt =
    year: month: day:
    let
      daysBefore = builtins.elemAt [ 0 31 59 90 120 151 181 212 243 273 304 334 ] (month - 1);
      leapDays = (year - (if month > 2 then 0 else 1)) / 4 - 1969 / 4;
    in
    86400 * (365 * (year - 1970) + leapDays + daysBefore + day - 1);

  # With these, guests have the host's version of NixOS, and n3x can tell which of two sources is newer.
  revision = toString (config.system.nixos.revision or null);
  date = builtins.match "\\.(20[0-9]{2})(0[1-9]|1[0-2])([0-3][0-9])\\..*" (config.system.nixos.versionSuffix or "");
  parameters =
    lib.optional (date != null) "lastModified=${toString (lib.foldl' (f: part: f (lib.toIntBase10 part)) secondsAt date)}"
    ++ lib.optional (builtins.match "[0-9a-f]{40}" revision != null) "rev=${revision}";
  query = lib.optionalString (parameters != [ ]) "?${lib.concatStringsSep "&" parameters}";

  ofFlake = config.nixpkgs.flake.source or null;
  nixpkgs = if ofFlake != null then ofFlake else pkgs.path or null;

  # The directories above the file that declares the option of the host module.
  microvm = lib.concatMap (
    file: lib.toList (lib.defaultTo [ ] (builtins.match "(/.*)/nixos-modules/host/[^/]+" (toString file)))
  ) (options.microvm.host.enable.declarations or [ ]);
  # Without its lock file, Nix would fetch the inputs of microvm.nix that no guest needs.
  locked = lib.filter (path: builtins.pathExists "${path}/flake.lock") microvm;
in
{
  nixpkgs = if nixpkgs == null then "github:NixOS/nixpkgs/nixos-unstable" else "path:${stored nixpkgs}${query}";
  microvm = if locked == [ ] then "github:microvm-nix/microvm.nix" else "path:${stored (lib.head locked)}";
}
