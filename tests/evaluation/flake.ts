/** The outputs of n3x's flake: package, overlay, dev shell and checks. */
import { equal } from 'node:assert/strict';
import { basename } from 'node:path';
import { allFiles, read } from '../architecture/sources.ts';
import { type Item, type Nix, SYSTEMS } from './item.ts';
import { nixString } from './nix.ts';

const CHECK = /^nix\/checks\/[^/]+\.nix$/;

/** The files that the package and the NixOS module are made from. */
export function moduleSources(): string[] {
  const files = allFiles().filter((path) => /^nix\/(?!checks\/|dev-shell\.nix)/.test(path));
  return ['flake.nix', ...files];
}

function packageItem(system: string): Item {
  return {
    name: `package/${system}`,
    sources: [...moduleSources(), 'pnpm-lock.yaml'],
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

/** Each specialisation is a whole system. Together they need more memory than most machines have. */
async function evaluateApart(nix: Nix, check: string): Promise<void> {
  const { names } = (await nix.evaluate(`{
    names = lib.mapAttrs (_: node: lib.attrNames node.specialisation) ${check}.nodes;
    rest = (${check}.extendNixOS { module.specialisation = lib.mkForce { }; }).drvPath;
  }`)) as { names: Record<string, string[]> };
  for (const [node, specialisations] of Object.entries(names)) {
    for (const name of specialisations) {
      const system = `${check}.nodes.${nixString(node)}.specialisation.${nixString(name)}.configuration`;
      await nix.evaluate(`${system}.system.build.toplevel.drvPath`);
    }
  }
}

function checkItem(file: string, system: string): Item {
  const name = basename(file, '.nix');
  const check = `n3x.checks.${system}.${nixString(name)}`;
  const text = read(file);
  const hasModule = /\.\/shared\/|\/module\.nix/.test(text);
  const tables = text.match(/(?<=\.\.\/\.\.\/)[\w/.-]+\.json/g) ?? [];
  return {
    name: `check/${name}/${system}`,
    sources: ['flake.nix', file, ...tables, ...(hasModule ? [...moduleSources(), 'nix/checks/shared/'] : [])],
    run: async (nix) => {
      if (/\bspecialisation\b/.test(text)) await evaluateApart(nix, check);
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
