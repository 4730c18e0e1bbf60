/** The flake's lock file, package and dev shell, with stand-ins for nixpkgs. `npm run nix:eval` uses a whole one. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import t from 'tap';
import { evaluate } from '../nixos/checks/evaluate.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');
/** Linux starts no program with a longer `NAME=value` in its environment. */
const VARIABLE_BYTES_MAX = 131_071;

/** The attributes that nix/package.nix gives to `mkDerivation`, if nixpkgs has the packages `packages`. */
function packageWith(packages: string): Record<string, unknown> {
  return evaluate(`
    let
      pkgs = ${packages} // {
        lib = {
          fileset.toSource = _: "/nix/store/source";
          importJSON = path: builtins.fromJSON (builtins.readFile path);
          getExe = package: "\${package}/bin/node";
          licenses.asl20 = "asl20";
        };
        callPackage = _: _: { name, version, ... }: "/nix/store/${'0'.repeat(32)}-\${name}-\${version}.tgz";
        makeWrapper = "/nix/store/make-wrapper";
        stdenvNoCC.mkDerivation = attributes: attributes;
        stdenvNoCC.hostPlatform = { node = { arch = "x64"; platform = "linux"; }; isMusl = false; };
      };
      package = import ${ROOT}/nix/package.nix;
    in package (builtins.intersectAttrs (builtins.functionArgs package) pkgs)`) as Record<string, unknown>;
}

t.test('Linux can start the builder of the package', async (t) => {
  const attributes = packageWith('{ nodejs_26 = "/nix/store/node-26"; }');
  t.match(attributes['installPhase'], /tar -xzf/);
  // Nix writes structured attributes into a file, and passes all others as variables.
  const variables = attributes['__structuredAttrs'] === true ? [] : Object.entries(attributes);
  const long = variables.filter(([name, value]) => Buffer.byteLength(`${name}=${value}`) > VARIABLE_BYTES_MAX);
  t.same(
    long.map(([name]) => name),
    [],
  );
});

t.test('the package runs on Node 26, whatever the default of nixpkgs is', async (t) => {
  const text = JSON.stringify(packageWith('{ nodejs = "/nix/store/node-22"; nodejs_26 = "/nix/store/node-26"; }'));
  t.same([...new Set(text.match(/node-2\d/g))], ['node-26']);
  t.throws(() => packageWith('{ nodejs = "/nix/store/node-22"; }'), {
    message: /has none: set services\.n3x\.package/,
  });
});

t.test("the dev shell finds the kernel's image before and since NixOS 26.11", async (t) => {
  const image = (kernel: string, platform: string) =>
    evaluate(`
      let shell = import ${ROOT}/nix/dev-shell.nix; in (shell (builtins.functionArgs shell // {
        mkShell = attributes: attributes;
        linuxPackages_latest.kernel = { outPath = "/nix/store/linux"; ${kernel} };
        stdenv.hostPlatform = { ${platform} };
      })).N3X_GUEST_KERNEL`);
  t.equal(image('', 'linux-kernel.target = "bzImage";'), '/nix/store/linux/bzImage');
  t.equal(image('target = "Image";', ''), '/nix/store/linux/Image');
});

t.test('flake.lock pins every input, and Nix leaves it as it is', async (t) => {
  const { nodes } = JSON.parse(readFileSync(join(ROOT, 'flake.lock'), 'utf8'));
  const inputs = evaluate(`(import ${ROOT}/flake.nix).inputs`) as Record<string, { url: string }>;
  for (const [name, { url }] of Object.entries(inputs)) {
    const { original, locked } = nodes[nodes.root.inputs[name]] ?? {};
    t.match(locked, { rev: /^[0-9a-f]{40}$/, narHash: /^sha256-/ }, name);
    // Upper and lower case count. If these differ, Nix asks GitHub, even with `--offline`.
    if (!t.equal(`${original?.type}:${original?.owner}/${original?.repo}/${original?.ref}`, url)) return;
  }
  const directory = t.testdir();
  const flake = join(directory, 'flake');
  mkdirSync(flake);
  for (const file of ['flake.nix', 'flake.lock']) copyFileSync(join(ROOT, file), join(flake, file));
  const settings = ['experimental-features = nix-command flakes', 'flake-registry =', 'build-users-group ='];
  const { status, stderr } = spawnSync(
    'nix',
    ['flake', 'lock', '--offline', '--no-update-lock-file', '--store', join(directory, 'store'), `path:${flake}`],
    { encoding: 'utf8', env: { ...process.env, NIX_CONFIG: settings.join('\n'), XDG_CACHE_HOME: directory } },
  );
  // Nix makes its store read-only.
  spawnSync('chmod', ['-R', 'u+w', directory]);
  t.equal(status, 0, stderr);
});
