/** Guests that were written for microvm.nix alone, as n3xd evaluates them, and a host that hands them over. */
import { deepEqual, doesNotMatch, equal, match, partialDeepStrictEqual, rejects } from 'node:assert/strict';
import { guestReader } from '@n3x/agent/nix/nix-build';
import { configurationPath } from '@n3x/core/guest/flake-guest';
import { z } from 'zod';
import { declaredBy } from './collections.ts';
import { MODULE_SOURCES } from './flake.ts';
import type { Item, Nix } from './item.ts';
import { REPOSITORY, SHAPES, type Shape } from './microvm-shapes.ts';
import { evaluateSystem } from './systems.ts';

const SOURCES = [
  'nix/cluster/default.nix',
  'nix/cluster/microvm-vms.nix',
  'tests/evaluation/microvm-shapes.ts',
  'tests/evaluation/microvm-vms.ts',
];

/** The attribute of a guest in each way to declare it. */
const WAYS: Readonly<Record<string, (name: string) => string>> = {
  flake: (name) => name,
  host: () => 'n1',
  collection: (name) => `n3x.guests.${name}`,
};

/** An expression for what n3xd reads, with the derivation of the runner that it would build. */
function reading(attribute: string, vm: string): string {
  return `(let
    system = (callFlake ./.).${configurationPath(attribute)};
    found = (${guestReader(attribute, vm)}) system;
  in found // { runner = (lib.getAttrFromPath found.path system).config.microvm.declaredRunner.drvPath; })`;
}

function shapeItem(name: string, { expected }: Shape, way: string, attribute: string): Item {
  const text = reading(attribute, name);
  const run = async (nix: Nix) => {
    const found = z.looseObject({ runner: z.string() }).parse(await nix.evaluate(text, REPOSITORY));
    for (const [key, value] of Object.entries(expected))
      deepEqual(found[key], value, `${key}: ${JSON.stringify(found[key])}`);
    match(found.runner, new RegExp(`-microvm-${name === 'sandbox' ? 'cloud-hypervisor' : 'qemu'}-${name}\\.drv$`));
  };
  return { name: `microvm-vms/${name}/${way}`, sources: SOURCES, text, run };
}

/** Blocks with `evaluatedConfig` and `flake`, and a name that the host lacks. */
async function otherBlocks(nix: Nix): Promise<void> {
  const read = (attribute: string, field: string) =>
    nix.evaluate(`${reading(attribute, 'renamed')}.${field}`, REPOSITORY);
  for (const prefix of ['n1.microvm.vms', 'n3x.guests']) {
    equal(await read(`${prefix}.evaluated`, 'mem'), 1536);
    equal(await read(`${prefix}.output`, 'mem'), 384);
  }
  deepEqual(await read('n1', 'guests'), ['evaluated', 'mail', 'output', 'router', 'sandbox', 'wiki']);
}

async function declarations(nix: Nix): Promise<void> {
  const declared = await declaredBy(nix, '(callFlake ./.).n3x', REPOSITORY);
  const byName = Object.fromEntries(declared.map((one) => [one.name, one]));
  equal(declared.length, 6);
  partialDeepStrictEqual(byName, {
    wiki: {
      spec: {
        source: { kind: 'flake', ref: 'github:acme/infra', attribute: 'n3x.guests.wiki' },
        labels: { tier: 'web' },
      },
    },
    sandbox: { power: 'stopped' },
  });
  for (const [lines, error] of [
    ['microvm.vms.wiki.confg = { };', /option `microvm.vms.wiki.confg' does not exist/],
    ['microvm.vms.wiki.config = { }; vms.wiki.flake = ".#wiki";', /both define the guest: remove one/],
    ['microvm.vms.wiki.config = { }; vms.wiki.disk = "8G";', /defines the whole guest and cannot go with `disk`/],
  ] as const) {
    await rejects(declaredBy(nix, '(callFlake ./.).n3x', { ...REPOSITORY, 'blocks.nix': `{ ${lines} }` }), error);
  }
}

const UNITS = `lib.mapAttrs (_: unit: if unit.enable then builtins.unsafeDiscardStringContext unit.text else "masked")
  (lib.filterAttrs (name: _: lib.hasInfix "microvm" name) config.systemd.units)`;

/** The host keeps `mail` and `other`, and leaves the rest to n3x. */
async function handOver(nix: Nix): Promise<void> {
  const printed = await evaluateSystem(nix, '(callFlake ./.).nixosConfigurations.n1', REPOSITORY, UNITS);
  const units = z.record(z.string(), z.string()).parse(printed);
  const wanted = /^Wants=(.*)$/m.exec(units['microvms.target'] ?? '')?.[1]?.split(' ');
  deepEqual(wanted?.sort(), ['microvm@mail.service', 'microvm@other.service']);
  match(units['install-microvm-mail.service'] ?? '', /^ExecStart=/m);
  match(units['microvm@mail.service'] ?? '', /^X-RestartIfChanged=true$/m);
  for (const name of ['wiki', 'sandbox', 'output', 'by-hand']) {
    equal(units[`install-microvm-${name}.service`], 'masked');
    for (const template of ['microvm', 'microvm-tap-interfaces', 'microvm-pci-devices', 'microvm-virtiofsd']) {
      const dropIn = units[`${template}@${name}.service`] ?? '';
      match(dropIn, /^X-RestartIfChanged=false$/m);
      doesNotMatch(dropIn, /^(?:X-RestartIfChanged=true|X-Restart-Triggers=|Type=notify|Environment="PATH=)/m);
    }
  }
}

/** The items. */
export function microvmVmsItems(): Item[] {
  const shapes = Object.entries(SHAPES).flatMap(([name, shape]) =>
    Object.entries(WAYS).map(([way, attributeOf]) => shapeItem(name, shape, way, attributeOf(name))),
  );
  return [
    ...shapes,
    { name: 'microvm-vms/other-blocks', sources: SOURCES, text: reading('n1', 'renamed'), run: otherBlocks },
    { name: 'microvm-vms/declarations', sources: SOURCES, run: declarations },
    { name: 'microvm-vms/hand-over', sources: [...SOURCES, ...MODULE_SOURCES], run: handOver },
  ];
}
