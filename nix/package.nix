# n3xd, n3xctl and n3x-sim. n3xd and n3xctl run as bundles, which need less memory. Their sources are included and run with
# N3X_SOURCES=1. Node strips their types.
{
  lib,
  stdenvNoCC,
  callPackage,
  makeWrapper,
  nodejs_26 ? throw "n3x is built with Node 26, and this nixpkgs has none: set services.n3x.package to the package of n3x's own flake",
}:
let
  nodejs = nodejs_26;
  platform = {
    cpu = stdenvNoCC.hostPlatform.node.arch;
    os = stdenvNoCC.hostPlatform.node.platform;
    libc = if stdenvNoCC.hostPlatform.isMusl then "musl" else "glibc";
  };
  lock = import ./pnpm-lock.nix (builtins.readFile ../pnpm-lock.yaml);
  install =
    importers: lock:
    import ./node-modules.nix {
      inherit platform lock importers;
      fetch = callPackage ./npm-tarball.nix { inherit nodejs; };
    };
  nodeModules = install [
    "packages/core"
    "packages/agent"
    "packages/cli"
    "packages/serve"
    "packages/sim"
  ] lock;
  bundler = install [ "scripts" "packages/web" ] (import ./bundler.nix lock);
  tests = file: file.hasExt "test.ts" || lib.hasPrefix "test-" file.name;
in
stdenvNoCC.mkDerivation {
  pname = "n3x";
  inherit (lib.importJSON ../package.json) version;

  src = lib.fileset.toSource {
    root = ../.;
    fileset = lib.fileset.difference (lib.fileset.unions [
      ../package.json
      ../CHANGELOG.md
      ../CONTRIBUTING.md
      ../docs
      ../scripts/build.ts
      ../scripts/page.ts
      (lib.fileset.fileFilter (file: !(tests file)) ../scripts/manual)
      (lib.fileset.fileFilter (file: !(tests file)) ../packages)
    ]) (lib.fileset.unions (map lib.fileset.maybeMissing [
      ../packages/core/node_modules
      ../packages/agent/node_modules
      ../packages/cli/node_modules
      ../packages/serve/node_modules
      ../packages/sim/node_modules
      ../packages/web/node_modules
      ../packages/agent/dist
      ../packages/cli/dist
    ]));
  };

  nativeBuildInputs = [ makeWrapper ];

  # Passes the attributes in a file. `installPhase` is longer than the 128 KiB that Linux allows for a variable.
  __structuredAttrs = true;

  # No folder above the sources may be called node_modules, because Node does not strip types below one.
  installPhase = ''
    runHook preInstall
    mkdir -p "$out/lib/n3x" "$out/bin"
    cp -r . "$out/lib/n3x"
    cd "$out/lib/n3x"
    ${nodeModules.script}
    (
      # Remove esbuild again, with the packages that only it, the web page and the manual need.
      cp -r . "$NIX_BUILD_TOP/bundling"
      cd "$NIX_BUILD_TOP/bundling"
      ${bundler.script}
      ${lib.getExe nodejs} scripts/build.ts
      cp -r packages/agent/dist "$out/lib/n3x/packages/agent/"
      cp -r packages/cli/dist "$out/lib/n3x/packages/cli/"
    )
    rm -r scripts packages/web docs CHANGELOG.md CONTRIBUTING.md
    mkdir -p "$out/share/n3x" "$out/share/doc"
    mv packages/cli/dist/manual "$out/share/doc/n3x"
    ln -s "$out/share/doc/n3x" packages/cli/dist/manual
    mv packages/agent/monitoring "$out/share/n3x/"
    for program in agent/bin/n3xd cli/bin/n3xctl sim/bin/n3x-sim; do
      makeWrapper ${lib.getExe nodejs} "$out/bin/$(basename "$program")" --add-flags "$out/lib/n3x/packages/$program.mjs"
    done
    runHook postInstall
  '';

  doInstallCheck = true;
  installCheckPhase = ''
    runHook preInstallCheck
    "$out/bin/n3xctl" --help >/dev/null
    "$out/bin/n3xd" --help >/dev/null
    # n3xd and n3xctl both serve the page from there.
    test -s "$out/lib/n3x/packages/cli/dist/page.json"
    "$out/bin/n3xctl" manual failover >/dev/null
    # The bundle loads Cedar from node_modules, and only once a policy exists.
    (cd "$out/lib/n3x/packages/agent/dist" && ${lib.getExe nodejs} -e 'require("@cedar-policy/cedar-wasm/nodejs").getCedarVersion()')
    runHook postInstallCheck
  '';

  meta = {
    description = "Control plane for NixOS hosts: one Raft cluster, microVMs that run exactly once";
    license = lib.licenses.asl20;
    platforms = [
      "x86_64-linux"
      "aarch64-linux"
    ];
    mainProgram = "n3xctl";
  };
}
