/** Guests that were written for microvm.nix alone, as n3xd evaluates them, and a host that hands them over. */

import { deepEqual, doesNotMatch, equal, match, partialDeepStrictEqual, rejects } from 'node:assert/strict';
import { guestReader } from '@n3x/agent/nix/nix-build';
import { LIST_PLACES } from '@n3x/core/guest/data-places';
import { configurationPath } from '@n3x/core/guest/flake-guest';
import { GUEST_FACTS, guestFactsSchema } from '@n3x/core/guest/guest-facts';
import { isolatedGuest } from '@n3x/core/guest/isolation';
import { wantedMib } from '@n3x/core/model/volume/data-place';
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

/** Nothing on the host may start an adopted guest, and its runner stays in the store. */
async function otherStarters(nix: Nix): Promise<void> {
  const expression = `let inherit ((callFlake ./.).nixosConfigurations.n1.extendModules {
    modules = [ { systemd.services."microvm@mail".requires = [ "microvm@wiki.service" ]; } ];
  }) config; in {
    refusals = map (one: one.message) (lib.filter (one: !one.assertion) config.assertions);
    inherit (config.systemd.services."microvm@wiki") wantedBy;
    roots = lib.filter (lib.hasSuffix "/wiki/booted") config.systemd.tmpfiles.rules;
  }`;
  const texts = z.array(z.string());
  const found = z
    .object({ refusals: texts, wantedBy: texts, roots: texts })
    .parse(await nix.evaluate(expression, REPOSITORY));
  match(found.refusals.join('\n'), /^microvm@mail would start microvm@wiki.service[^\n]*$/);
  deepEqual(found.wantedBy, []);
  deepEqual(found.roots, ['L+ /nix/var/nix/gcroots/n3x-adopted/booted-wiki - - - - /var/lib/microvms/wiki/booted']);
}

/** Options that give a guest a file or a device without `microvm.volumes`, and what n3x calls them. */
const UNLISTED: readonly (readonly [options: string, place?: string])[] = [
  ['qemu.extraArgs = [ "-drive" "file=data.img" ];', 'qemu.extraArgs'],
  ['qemu.extraArgs = [ "-device" "vfio-pci,host=01:00.0" ];', 'qemu.extraArgs'],
  ['qemu.extraArgs = [ "-pflash" "vars.fd" ];', 'qemu.extraArgs'],
  ['qemu.extraArgs = [ "-device" "virtio-rng-pci" "-boot" "c" ];'],
  ['extraArgsScript = "echo -drive file=data.img";', 'extraArgsScript'],
  [
    'hypervisor = "cloud-hypervisor"; cloud-hypervisor.extraArgs = [ "--tpm" "socket=tpm" ];',
    'cloud-hypervisor.extraArgs',
  ],
  [
    'hypervisor = "firecracker"; firecracker.extraConfig.drives = [ { path_on_host = "a"; } ];',
    'firecracker.extraConfig',
  ],
  ['hypervisor = "crosvm"; crosvm.extraArgs = [ "-b" "data.img" ];', 'crosvm.extraArgs'],
];

async function unlistedDisks(nix: Nix): Promise<void> {
  const expression = `map (module: ((${LIST_PLACES}) (lib.nixosSystem {
    modules = [ microvm.nixosModules.microvm n3x.nixosModules.guest-live { nixpkgs.hostPlatform = "x86_64-linux"; } module ];
  }).config.microvm).others) [ ${UNLISTED.map(([options]) => `{ microvm = { ${options} }; }`).join(' ')} ]`;
  deepEqual(
    await nix.evaluate(expression),
    UNLISTED.map(([, place]) => (place === undefined ? [] : [`microvm.${place}`])),
  );
}

async function surroundings(nix: Nix): Promise<void> {
  const expression = `(${GUEST_FACTS}) (lib.nixosSystem { modules = [ microvm.nixosModules.microvm {
    nixpkgs.hostPlatform = "x86_64-linux";
    fileSystems."/var".autoResize = true;
    microvm.credentialFiles.AGE_KEY = "/run/secrets/age";
    microvm.volumes = [
      { image = "var.img"; mountPoint = "/var"; size = 64; }
      { image = "srv.img"; mountPoint = "/srv"; size = 32; mkfsExtraArgs = [ "-m0" ]; }
      { image = "raw.img"; mountPoint = null; autoCreate = false; }
    ];
    microvm.interfaces = [
      { type = "macvtap"; id = "lan"; mac = "02:00:00:00:00:01"; macvtap = { link = "eno1"; mode = "bridge"; }; }
      { type = "bridge"; id = "dmz"; mac = "02:00:00:00:00:02"; bridge = "br0"; }
    ];
  } ]; }).config`;
  const { guest, places = [] } = guestFactsSchema.parse(await nix.evaluate(expression));
  deepEqual(guest, {
    credentials: [{ name: 'AGE_KEY', path: '/run/secrets/age' }],
    links: [
      { type: 'macvtap', link: 'eno1', mac: '02:00:00:00:00:01' },
      { type: 'bridge', link: 'br0', mac: '02:00:00:00:00:02' },
    ],
  });
  deepEqual(
    places.map((one) => [wantedMib(one), one.isResizedByGuest]),
    [
      [64, true],
      [32, undefined],
      [undefined, undefined],
    ],
  );
}

const ISOLATION = isolatedGuest({
  allocation: { cid: 1234, macs: [], interfaceNames: [], hostPorts: [] },
  volumes: [
    {
      uid: 'v1-0',
      name: 'persist',
      pool: 'default',
      sizeMib: 64,
      fsType: 'folder',
      writer: 0,
      declared: { path: 'persist' },
    },
  ],
});

/** The guests for the test of a backup: their systems stay the same, and they have nothing of their originals. */
async function isolation(nix: Nix): Promise<void> {
  const read = async (name: string) => {
    const expression = `let
      original = (callFlake ./.).nixosConfigurations.n1.config.microvm.vms.${name}.config;
      inherit ((${ISOLATION}) original) config;
    in {
      isSameSystem = config.system.build.toplevel.drvPath == original.config.system.build.toplevel.drvPath;
      isRunner = lib.hasSuffix ".drv" config.microvm.declaredRunner.drvPath;
      interfaces = map (one: "\${one.type} \${one.id} \${one.mac}") config.microvm.interfaces;
      shares = map (one: one.source) config.microvm.shares;
      cid = config.microvm.vsock.cid;
      setsUp = builtins.match ".* up\n.*" config.microvm.binScripts.tap-up != null;
      hasMacvtap = lib.hasInfix "macvtap" config.microvm.binScripts.macvtap-up or "";
    }`;
    return await nix.evaluate(expression, REPOSITORY);
  };
  const common = { isSameSystem: true, isRunner: true, cid: null, setsUp: false, hasMacvtap: false };
  deepEqual(await read('mail'), {
    ...common,
    interfaces: ['tap n3-t1234-0 02:00:00:00:01:02'],
    shares: ['/nix/store', 'persist', 'outside-2'],
  });
  deepEqual(await read('router'), { ...common, interfaces: ['tap n3-t1234-0 02:00:00:00:01:04'], shares: [] });
  partialDeepStrictEqual(await read('sandbox'), { isRunner: true, cid: 1234, setsUp: true });
  const links = [
    'qemu.extraArgs = [ "-nic" "none" "-device" "virtio-rng-pci" ];',
    'qemu.extraArgs = [ "-netdev" "bridge,id=lan,br=br0" "-device" "virtio-net-pci,netdev=lan" ];',
    'hypervisor = "cloud-hypervisor"; cloud-hypervisor.extraArgs = [ "--net" "tap=lan" ];',
    'hypervisor = "firecracker"; firecracker.extraConfig.network-interfaces = [ { host_dev_name = "lan"; } ];',
  ];
  const builds = `map (module: (builtins.tryEval ((${ISOLATION}) (lib.nixosSystem {
    modules = [ microvm.nixosModules.microvm { nixpkgs.hostPlatform = "x86_64-linux"; } module ];
  })).config.microvm.preStart).success) [ ${links.map((options) => `{ microvm = { ${options} }; }`).join(' ')} ]`;
  deepEqual(await nix.evaluate(builds), [true, false, false, false], 'links beside microvm.interfaces are refused');
}

export function microvmVmsItems(): Item[] {
  const shapes = Object.entries(SHAPES).flatMap(([name, shape]) =>
    Object.entries(WAYS).map(([way, attributeOf]) => shapeItem(name, shape, way, attributeOf(name))),
  );
  return [
    ...shapes,
    { name: 'microvm-vms/other-blocks', sources: SOURCES, text: reading('n1', 'renamed'), run: otherBlocks },
    { name: 'microvm-vms/isolation', sources: SOURCES, text: ISOLATION, run: isolation },
    { name: 'microvm-vms/declarations', sources: SOURCES, run: declarations },
    { name: 'microvm-vms/hand-over', sources: [...SOURCES, ...MODULE_SOURCES], run: handOver },
    { name: 'microvm-vms/other-starters', sources: [...SOURCES, ...MODULE_SOURCES], run: otherStarters },
    { name: 'microvm-vms/surroundings', sources: SOURCES, text: GUEST_FACTS, run: surroundings },
    { name: 'microvm-vms/unlisted-disks', sources: SOURCES, text: LIST_PLACES, run: unlistedDisks },
  ];
}
