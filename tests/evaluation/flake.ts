/** The outputs of n3x's flake: package, overlay, dev shell and checks. */
import { equal } from 'node:assert/strict';
import { basename } from 'node:path';
import { allFiles, read } from '../architecture/sources.ts';
import { type Item, type Nix, SYSTEMS } from './item.ts';
import { nixString } from './nix.ts';

const CHECK = /^nix\/checks\/[^/]+\.nix$/;

/** The files that the package and the NixOS module are made from. */
export const MODULE_SOURCES = allFiles().filter((path) =>
  /^flake\.nix$|^nix\/(?!checks\/|cluster\/(?!groups|types)|hardware\/|layouts\/|provision\/|dev-shell\.nix)/.test(
    path,
  ),
);

function packageItem(system: string): Item {
  return {
    name: `package/${system}`,
    sources: [...MODULE_SOURCES, 'pnpm-lock.yaml'],
    run: async (nix) => {
      const { own, checked, overlaid } = (await nix.evaluate(`{
        own = n3x.packages.${system}.default.drvPath;
        checked = n3x.checks.${system}.package.drvPath;
        overlaid = (nixpkgs.legacyPackages.${system}.extend n3x.overlays.default).n3x.drvPath;
      }`)) as Record<string, string>;
      equal(checked, own, 'the check `package` builds another package');
      equal(overlaid, own, 'the overlay has another package');
    },
  };
}

function shellItem(system: string): Item {
  return {
    name: `shell/${system}`,
    sources: ['flake.nix', 'nix/dev-shell.nix'],
    run: async (nix) => void (await nix.evaluate(`n3x.devShells.${system}.default.drvPath`)),
  };
}

/**
 * Each specialisation is a whole system, and together they need more memory than most machines have. They differ in
 * their units, which are the same on all architectures, so one of those is enough.
 */
async function evaluateApart(nix: Nix, check: string, system: string): Promise<void> {
  await nix.evaluate(`(${check}.extendNixOS { module.specialisation = lib.mkForce { }; }).drvPath`);
  if (system !== SYSTEMS[0]) return;
  const names = await nix.evaluate(`lib.mapAttrs (_: node: lib.attrNames node.specialisation) ${check}.nodes`);
  for (const [node, specialisations] of Object.entries(names as Record<string, string[]>)) {
    for (const name of specialisations) {
      const config = `${check}.nodes.${nixString(node)}.specialisation.${nixString(name)}.configuration`;
      await nix.evaluate(`${config}.system.build.toplevel.drvPath`);
    }
  }
}

function checkItem(file: string, system: string): Item {
  const name = basename(file, '.nix');
  const text = read(file);
  const output = `n3x.checks.${system}.${nixString(name)}`;
  // It would download its own microvm.nix.
  const check = text.includes('_module.args.microvm')
    ? `(${output}.extend { modules = [ { _module.args.microvm = folders.microvm; } ]; })`
    : output;
  const hasModule = /\.\/shared\/|\/module\.nix/.test(text);
  const tables = text.match(/(?<=\.\.\/\.\.\/)[\w/.-]+\.json/g) ?? [];
  return {
    name: `check/${name}/${system}`,
    sources: ['flake.nix', file, ...tables, ...(hasModule ? [...MODULE_SOURCES, 'nix/checks/shared/'] : [])],
    run: async (nix) => {
      if (/\bspecialisation\b/.test(text)) await evaluateApart(nix, check, system);
      else await nix.evaluate(`${check}.drvPath`);
    },
  };
}

/** An item for each output and architecture. */
export function flakeItems(): Item[] {
  const checks = allFiles().filter((path) => CHECK.test(path));
  return [
    ...SYSTEMS.map(packageItem),
    ...SYSTEMS.map(shellItem),
    ...checks.flatMap((file) => SYSTEMS.map((system) => checkItem(file, system))),
  ];
}
