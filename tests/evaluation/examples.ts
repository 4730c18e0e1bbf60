/** The Nix examples: every block of the Markdown files that is marked as `nix`, and the folder `examples`. */
import { deepEqual, ok } from 'node:assert/strict';
import { allFiles, read } from '../architecture/sources.ts';
import { collectionExample } from './collections.ts';
import { MODULE_SOURCES } from './flake.ts';
import { evaluateHomelab, homelabCollectionItem, templateItem } from './homelab.ts';
import type { Item, Nix } from './item.ts';
import { evaluateLonghorn } from './k3s.ts';
import { nixBlocks } from './markdown.ts';
import { MACHINE_SOURCES } from './new-machines.ts';
import { nixString } from './nix.ts';
import { evaluateSystem, MACHINE } from './systems.ts';
import { WEB_GUEST } from './web.ts';

/** Examples that set these options are for a guest. */
const GUEST_OPTIONS =
  /^\s*(?:microvm\b(?!\.(?:host|vms|stateDir)\b)|(?:services\.(?:qemuGuest|n3x\.web)|virtualisation\.oci-containers)\b)|\bguest-(?:secrets|live|switch)\b/m;

/** An example may only configure a service that its reader has already. NixOS ignores such settings while it is off. */
function withServicesOf(text: string): string {
  const names = new Set(text.match(/(?<=^\s*services\.)\w+/gm));
  return `{ lib, options, ... }: {
    services = lib.genAttrs
      (lib.filter (name: options ? services.\${name}.enable) [ ${[...names].map(nixString).join(' ')} ])
      (_: { enable = lib.mkDefault true; });
  }`;
}

/** A host's modules, and what the examples take for granted. */
const HOST = `microvm.nixosModules.host n3x.nixosModules.default (${MACHINE}) {
  services.n3x.enable = true;
  nixpkgs.overlays = [ n3x.overlays.default ];
  services.grafana.settings.security.secret_key = "$__file{/run/secrets/grafana}";
}`;

/** A guest's module, and what the guide tells the author of a guest to set. */
const GUEST = `microvm.nixosModules.microvm {
  nixpkgs.hostPlatform = "x86_64-linux";
  nix.enable = false;
  system.stateVersion = lib.trivial.release;
}`;

/** What the reader of an example has that only sets an option for the guest `wiki`. */
const WIKI =
  '{ services.n3x.manageMicrovms = true; microvm.vms.wiki.config.system.stateVersion = lib.trivial.release; }';

/** A module, or the lines within one. */
async function evaluateModule(nix: Nix, text: string): Promise<void> {
  const module = /^\s*\{/.test(text) ? text : `{ config, lib, pkgs, ... }: {\n${text}}`;
  const base = GUEST_OPTIONS.test(text) ? GUEST : HOST;
  const web = text.includes('services.n3x.web') && !text.includes('guest-web') ? WEB_GUEST : '';
  const wiki = text.startsWith('services.n3x.collection.vms.wiki.') ? WIKI : '';
  const system = `lib.nixosSystem { modules = [ ${base} ${web} ${wiki} (${withServicesOf(text)}) (import ./example.nix n3x) ]; }`;
  // The reader has a copy of n3x beside the file.
  const imported = module.replace('./n3x/nix/module.nix', 'n3x.nixosModules.default');
  await evaluateSystem(nix, system, { 'example.nix': `n3x: ${imported}` });
}

/** A flake with NixOS systems. The files that it imports are those that its reader has for each machine. */
async function evaluateFlake(nix: Nix, text: string): Promise<void> {
  const machines = ['n1', 'n2', 'n3'].map((name) => [`${name}.nix`, MACHINE]);
  const files = { ...Object.fromEntries(machines), 'common.nix': '{ }', 'flake.nix': text };
  // The systems of an example differ only in their names.
  await evaluateSystem(nix, 'lib.head (lib.attrValues (callFlake ./.).nixosConfigurations)', files);
}

function blockItem(name: string, text: string): Item {
  if (/\bn3x\.collections\b|\/nix\/cluster\b|\blib\.cluster\b/.test(text)) return collectionExample(name, text);
  const isOutputs = /^\s*nixosConfigurations\b/.test(text);
  const flake = isOutputs ? `{ outputs = { nixpkgs, n3x, microvm, ... }: {\n${text}}; }` : text;
  const isFlake = /^\s*(?:\{ )?outputs =/m.test(flake);
  const usesModule = isFlake ? /\bn3x\.nixosModules\b/.test(text) : !GUEST_OPTIONS.test(text) || /\bn3x\./.test(text);
  return {
    name,
    text,
    sources: /nixosModules\.(?:installer|layout-)/.test(text) ? MACHINE_SOURCES : usesModule ? MODULE_SOURCES : [],
    run: (nix) => (isFlake ? evaluateFlake(nix, flake) : evaluateModule(nix, text)),
  };
}

/** How to evaluate each folder of `examples` that has Nix files. */
const FOLDERS: Readonly<Record<string, Item['run']>> = {
  collection: async (nix) => {
    const objects = await nix.evaluate('import (n3x + "/examples/collection/cluster.nix")');
    ok(Array.isArray(objects), 'n3xctl apply needs a list');
    deepEqual(objects[0], { collection: 'demo' });
  },
  homelab: evaluateHomelab,
  longhorn: evaluateLonghorn,
  'tiny-guest': async (nix) => {
    const flake = 'callFlake (/. + builtins.unsafeDiscardStringContext n3x.outPath + "/examples/tiny-guest")';
    await nix.evaluate(`(${flake}).nixosConfigurations.hello.config.microvm.declaredRunner.drvPath`);
  },
};

function folderItem(folder: string): Item {
  const run = FOLDERS[folder];
  if (run === undefined)
    throw new Error(`nothing evaluates examples/${folder}: add it to tests/evaluation/examples.ts`);
  const sources = [`examples/${folder}/`, ...(folder === 'homelab' ? MODULE_SOURCES : [])];
  return { name: `example/examples/${folder}`, sources, run };
}

/** The modules for guests from users' flakes. */
const MODULES = ['guest-secrets', 'guest-live', 'guest-switch'].map(
  (name): Item => ({
    name: `module/${name}`,
    sources: ['flake.nix', `nix/${name}.nix`],
    run: (nix) => evaluateModule(nix, `imports = [ n3x.nixosModules.${name} ];`),
  }),
);

/** An item for each example. Throws if it does not know how to evaluate a folder. */
export function exampleItems(): Item[] {
  const files = allFiles();
  const folders = new Set(files.flatMap((path) => /^examples\/([^/]+).*(?<=\.nix)$/.exec(path)?.[1] ?? []));
  const blocks = files
    .filter((path) => path.endsWith('.md'))
    .flatMap((path) => nixBlocks(read(path)).map((text, index) => blockItem(`example/${path}/${index + 1}`, text)));
  return [...blocks, ...[...folders].map(folderItem), ...MODULES, templateItem(), homelabCollectionItem()];
}
