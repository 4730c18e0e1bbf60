/** Hosts of six kinds of homelab turn `manageMicrovms` on. Their guests stay as they are, and n3xctl reads what they hand over. */
import { deepEqual, doesNotMatch, equal, match, partialDeepStrictEqual } from 'node:assert/strict';
import { readHostFile } from '@n3x/cli/commands/collection/flake/host-file';
import { GROUPS } from '@n3x/cli/testing/flake-reference';
import { z } from 'zod';
import { MODULE_SOURCES } from './flake.ts';
import type { Item, Nix } from './item.ts';
import { evaluateSystem, MACHINE } from './systems.ts';

const SOURCES = [...MODULE_SOURCES, 'tests/evaluation/deploys.ts'];

const STORE = '{ tag = "store"; source = "/nix/store"; mountPoint = "/nix/.ro-store"; proto = "virtiofs"; }';
const MAC = '02:00:00:00:02:01';
const TAP = `microvm.interfaces = [ { type = "tap"; id = "vm-app"; mac = "${MAC}"; } ];`;
const share = (source: string, mountPoint: string, more = '') =>
  `{ tag = baseNameOf "${mountPoint}"; source = "${source}"; mountPoint = "${mountPoint}"; proto = "virtiofs"; ${more} }`;
const bridged = (bridge: string, settings = '') => `systemd.network = {
  enable = true;
  netdevs.${bridge}.netdevConfig = { Name = "${bridge}"; Kind = "bridge"; };
  networks.${bridge} = { name = "${bridge}"; ${settings} };
  networks.taps = { name = "vm-*"; bridge = [ "${bridge}" ]; };
};`;

interface Homelab {
  /** Lines of the host's module, and of its guest `app`. */
  readonly host: string;
  readonly guest: string;
  /** The images and shares that n3x must learn of, except for the store. */
  readonly paths: readonly string[];
  readonly isHive?: true;
}

const HOMELABS: Readonly<Record<string, Homelab>> = {
  'root-image': {
    host: `${bridged('guests', 'address = [ "192.0.2.1/24" ];')}
      networking.nat = { enable = true; internalInterfaces = [ "guests" ]; };`,
    guest: `${TAP}
      microvm.volumes = [ { image = "root.img"; mountPoint = "/"; size = 4096; } ];
      microvm.shares = [ ${STORE} ];
      microvm.credentialFiles.token = "/run/secrets/token";`,
    paths: ['root.img'],
  },
  macvtap: {
    host: '',
    guest: `microvm.interfaces = [ { type = "macvtap"; id = "vm-app"; mac = "${MAC}"; macvtap = { link = "eno1"; mode = "bridge"; }; } ];
      microvm.writableStoreOverlay = "/nix/.rw-store";
      microvm.volumes = [ { image = "overlay.img"; mountPoint = "/nix/.rw-store"; size = 2048; } ];
      microvm.shares = [ ${STORE} ${share('/run/secrets/app', '/run/host-secrets', 'readOnly = true;')} ];`,
    paths: ['overlay.img', '/run/secrets/app'],
  },
  hive: {
    isHive: true,
    host: `${bridged('vlan20')}
      deployment.targetHost = "192.0.2.10";`,
    guest: `${TAP}
      microvm.volumes = [ { image = "/persist/guests/app/state.img"; mountPoint = "/var/lib"; size = 1024; } ];
      microvm.shares = [ ${STORE} ${share('/persist/guests/app/static', '/static')} ];`,
    paths: ['/persist/guests/app/state.img', '/persist/guests/app/static'],
  },
  'host-only': {
    host: bridged('inner', 'address = [ "198.51.100.1/24" ];'),
    guest: `${TAP}
      microvm.hypervisor = "cloud-hypervisor";
      microvm.vsock.cid = 41;
      microvm.shares = [ ${STORE} ${share('/persist/microvms/app', '/persist')} ];
      fileSystems."/persist".neededForBoot = true;`,
    paths: ['/persist/microvms/app'],
  },
  'shared-secrets': {
    host: bridged('lan'),
    guest: `${TAP} microvm.shares = [ ${STORE} ${share('/etc/secrets', '/etc/secrets')} ];`,
    paths: ['/etc/secrets'],
  },
  routed: {
    host: `systemd.network.enable = true;
      systemd.network.networks.app = { name = "vm-app"; address = [ "203.0.113.0/32" ]; routes = [ { Destination = "203.0.113.7/32"; } ]; };`,
    guest: `${TAP}
      microvm.shares = [ ${STORE} ];
      systemd.network.networks.up = { matchConfig.Type = "ether"; address = [ "203.0.113.7/32" ]; };`,
    paths: [],
  },
};

const ON = '{ services.n3x.enable = true; services.n3x.manageMicrovms = true; }';

/** An expression for the host, with further modules. */
function hostOf({ host, guest, isHive }: Homelab, modules: string): string {
  const all = `[
    microvm.nixosModules.host (${MACHINE}) ${modules}
    { networking.useDHCP = false; ${host} microvm.vms.app.config = { system.stateVersion = lib.trivial.release; ${guest} }; }
  ]`;
  if (!isHive) return `lib.nixosSystem { modules = ${all}; }`;
  return `(import (folders.colmena + "/src/nix/hive/eval.nix") {
    hermetic = true;
    rawHive = { meta.nixpkgs = nixpkgs.legacyPackages.x86_64-linux; n1.imports = ${all}; };
  }).nodes.n1`;
}

const RUNNER = 'config.microvm.vms.app.config.config.microvm.declaredRunner.outPath';
const UNITS = `lib.mapAttrs (_: unit: if unit.enable then builtins.unsafeDiscardStringContext unit.text else "masked")
  (lib.filterAttrs (name: _: lib.hasInfix "microvm" name || lib.hasPrefix "n3x" name) config.systemd.units)`;
const FILE = 'builtins.unsafeDiscardStringContext config.environment.etc."n3x/deploy.json".source.text';
const unitsSchema = z.record(z.string(), z.string());

async function turnsOn(nix: Nix, homelab: Homelab): Promise<void> {
  const more = `{ file = ${FILE}; units = ${UNITS}; init = config.services.n3x.settings.cluster.init; }`;
  const { file, units, init } = z
    .object({ file: z.string(), units: unitsSchema, init: z.boolean() })
    .parse(await evaluateSystem(nix, hostOf(homelab, `n3x.nixosModules.default ${ON}`), {}, more));
  const { guests } = await readHostFile(GROUPS, JSON.parse(file), 'n1');
  const runner = await nix.evaluate(`(${hostOf(homelab, '')}).${RUNNER}`);
  partialDeepStrictEqual(guests, [{ name: 'app', runner, autostart: true }], 'the option changes the guest');
  const places = JSON.stringify(guests[0]?.evaluated.places);
  for (const path of homelab.paths) match(places, new RegExp(`"${path}"`));
  equal(init, true);
  match(file, /"prompts":true/);
  match(units['install-microvm-app.service'] ?? '', /^X-LeftToN3x=true$/m);
  doesNotMatch(units['install-microvm-app.service'] ?? '', /^ExecStartPre=/m);
  doesNotMatch(units['microvms.target'] ?? '', /microvm@app/);
  match(units['n3x-deploy.service'] ?? '', /^ExecStart=.* host deploy --file \/nix\/store\/\S+-n3x-deploy.json$/m);
}

/** Only the module's assertions and its file, which need no whole system. */
async function options(nix: Nix): Promise<void> {
  const homelab = { host: '', guest: TAP, paths: [] };
  const of = (lines: string, value: string) =>
    nix.evaluate(`let inherit (${hostOf(homelab, `n3x.nixosModules.default ${lines}`)}) config; in ${value}`);
  const collection = `{ services.n3x.collection = {
    backupTargets.nas = { repository = "/mnt/nas/n3x"; keyFile = "/run/secrets/restic"; };
    vms.app.maxLoss = "5min";
  }; microvm.vms.app.restartIfChanged = false; services.n3x.joinTokenFile = "/run/secrets/token"; }`;
  const [file, init] = z
    .tuple([z.string(), z.boolean()])
    .parse(await of(`${ON} ${collection}`, `[ (${FILE}) (config.services.n3x.settings.cluster.init or false) ]`));
  const { objects } = await readHostFile(GROUPS, JSON.parse(file), 'n1');
  deepEqual(objects.map(({ kind, name }) => `${kind} ${name}`).sort(), ['backuptarget nas', 'vm app']);
  partialDeepStrictEqual(
    objects.find(({ kind }) => kind === 'vm'),
    { atNextStart: true },
  );
  equal(init, false);

  const wrong = '{ services.n3x.collection.vms = { apps.maxLoss = "5min"; app.flake = "github:acme/infra#app"; }; }';
  const refusals = await of(
    `${ON} ${wrong}`,
    'map (one: one.message) (lib.filter (one: !one.assertion) config.assertions)',
  );
  match(z.array(z.string()).parse(refusals).join('\n'), /^\S+vms.app has a `flake`.*\n\S+vms.apps names no guest.*$/);

  const hazards = `{
    options.environment.persistence = lib.mkOption { };
    options.sops = lib.mkOption { };
    config = {
      environment.persistence."/persist".directories = [ { directory = "/var/lib/microvms"; } ];
      sops.secrets.token.restartUnits = [ "microvm@app.service" ];
      systemd.services."microvm@app".restartTriggers = [ "token" ];
      microvm.vms.app.extraModules = [ { microvm.qemu.serialConsole = false; } ];
    };
  }`;
  const told = `toString (map (one: one.message) (lib.filter (one: !one.assertion) config.assertions) ++ config.warnings) + ${FILE}`;
  const expected = /would lose \/var\/lib\/n3x .* its restartTriggers.* restartUnits of sops-nix.*"prompts":false/;
  match(String(await of(`${ON} ${hazards}`, told)), expected);

  const onlyCollection = '{ services.n3x = { enable = true; collection.backupTargets.nas.repository = "/mnt/nas"; }; }';
  match(String(await of(onlyCollection, FILE)), /"guests":\{\},"otherBlocks":\["app"\]/);

  const off = unitsSchema.parse(await of('{ services.n3x.enable = true; }', UNITS));
  equal(off['n3x-deploy.service'], undefined);
  match(off['install-microvm-app.service'] ?? '', /^X-YieldsToN3x=true$.*^ExecStartPre=/ms);
  match(off['microvm-set-booted@.service'] ?? '', /^AssertPathExists=\|!\S+\/%i\/n3x-only$/m);
}

/** The hive needs colmena in the folder of `--others`. */
export function deployItems(): Item[] {
  return [
    ...Object.entries(HOMELABS).map(([name, homelab]) => ({
      name: `deploy/${name}`,
      sources: SOURCES,
      expectedWarnings: homelab.isHive
        ? [{ pattern: /'system' has been renamed/, reason: 'colmena reads pkgs.system' }]
        : [],
      run: (nix: Nix) => turnsOn(nix, homelab),
    })),
    { name: 'deploy/options', sources: SOURCES, run: options },
  ];
}
