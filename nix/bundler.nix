# The lockfile as read by pnpm-lock.nix, with an additional folder `scripts` that has the build's tools in the lockfile's versions.
# The folders of the workspace do not list their development packages there.
lock:
let
  version =
    name:
    builtins.head (
      builtins.head (
        builtins.filter (found: found != null) (map (builtins.match "${name}@([^(]+)") (builtins.attrNames lock.snapshots))
      )
    );
in
lock
// {
  importers = lock.importers // {
    scripts = {
      esbuild = version "esbuild";
      marked = version "marked";
    };
  };
}
