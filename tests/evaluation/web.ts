/** The guest module for web services. tests/hosts/proxy runs what it generates. */
import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict';
import { type FlakeInput, writeFlake } from '@n3x/core/guest/flake-writer';
import { TEMPLATE_OUTPUT, writeTemplate } from '@n3x/core/guest/template';
import { testGuest } from '@n3x/core/guest/test-guests';
import { read } from '../architecture/sources.ts';
import type { Item, Nix } from './item.ts';

const MODULE = 'nix/guest-web.nix';
const SITE = 'services.n3x.web.domains."a.test" = "shop.lan.n3x.internal:80";';
const DNS = 'services.n3x.web.dns = { provider = "httpreq"; secret = "dns"; };';
const NO_VOLUME = /services\.n3x\.web: \/var\/lib\/acme is not on a volume .*: give the VM the volume acme:64M:/;

const volume = (path: string, fsType = 'ext4') =>
  `microvm.volumes = [ { image = "a.img"; size = 64; mountPoint = "${path}"; fsType = "${fsType}"; } ];`;
const VOLUME = volume('/var/lib/acme');
const bind = (from: string) =>
  `fileSystems."/var/lib" = { device = "${from}"; fsType = "none"; options = [ "bind" ]; };`;

/** The modules that a VM from the guide's flags has, beside the settings of an example. */
export const WEB_GUEST = `n3x.nixosModules.guest-web n3x.nixosModules.guest-secrets {
  ${VOLUME} ${SITE} security.acme.acceptTerms = true;
}`;

/** The generated VM `proxy`, with the module, these settings, the secret `dns`, and a volume at `mountPoint`. */
export function proxyGuest(settings: string, mountPoint = '/var/lib/acme'): FlakeInput {
  const texts = [read(MODULE), `{ security.acme.acceptTerms = true; ${settings} }`];
  const modules = texts.map((text) => ({ kind: 'text' as const, name: 'web', text }));
  return testGuest('proxy', { modules, volumes: [{ name: 'acme', sizeMib: 64, mountPoint }] }, { secrets: ['dns'] });
}

async function fromFlags(nix: Nix): Promise<void> {
  const template = writeTemplate(proxyGuest(SITE + DNS));
  ok(template !== undefined, 'the module reads values of its VM');
  const whyNone = `let one = (callFlake ./.).${TEMPLATE_OUTPUT}; in [ (one.text or null) one.drvPath ]`;
  equal(((await nix.evaluate(whyNone, template.files)) as unknown[])[0], null);
  const runner = '(callFlake ./.).nixosConfigurations.proxy.config.microvm.declaredRunner.drvPath';
  await rejects(nix.evaluate(runner, writeFlake(proxyGuest(SITE, '/var/lib/ac')).files), NO_VOLUME);
}

/** Settings in a user's flake, and the lines that refuse them. */
const CASES: readonly (readonly [string, ...RegExp[]])[] = [
  [volume('/')],
  [volume('/keep', 'xfs') + bind('/keep/lib')],
  [volume('/var') + bind('/srv'), NO_VOLUME],
  [volume('/var/lib/acme', 'vfat'), NO_VOLUME],
  [volume('/var/lib/acme/a.test'), NO_VOLUME],
  [`${VOLUME} fileSystems."/var/lib/acme/.lego" = { device = "none"; fsType = "tmpfs"; };`, NO_VOLUME],
  [`${VOLUME} ${DNS} services.resolved.enable = false;`, /add --secret dns/, /has no name server/],
  [
    `${VOLUME} services.n3x.web.domains = { "B.test" = 81; "c.test" = "shop:80"; "d.test" = 65536; "e.test" = 80; };`,
    ...[/"B.test" is no domain/, /c.test cannot lead to "shop:80"/, /cannot lead to 65536/, /the proxy itself/],
  ],
];

async function refusals(nix: Nix): Promise<void> {
  for (const [settings, ...expected] of CASES) {
    const lines = (await nix.evaluate(`let
      modules = [ microvm.nixosModules.microvm n3x.nixosModules.guest-web { ${SITE} } { ${settings} } ];
      inherit (lib.nixosSystem { system = "x86_64-linux"; inherit modules; }) options;
      own = lib.findFirst (one: lib.hasSuffix "${MODULE}" one.file) null options.assertions.definitionsWithLocations;
    in lib.catAttrs "message" (lib.filter (one: !one.assertion) own.value)`)) as string[];
    for (const [at, pattern] of expected.entries()) match(lines[at] ?? `accepted: ${settings}`, pattern);
    deepEqual(lines.slice(expected.length), []);
  }
}

/** The examples of the guide cover a whole guest from a user's flake. */
export function webItems(): Item[] {
  const sources = ['flake.nix', MODULE, 'tests/evaluation/web.ts'];
  return [
    {
      name: 'web/flags',
      sources: [...sources, 'packages/core/src/guest/', 'packages/core/src/base/nix-text.ts'],
      run: fromFlags,
    },
    { name: 'web/refusals', sources, run: refusals },
  ];
}
