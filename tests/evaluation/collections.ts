/** The typed options of `nix/cluster`, and what n3xctl makes of them. */
import { deepEqual, equal, match, notEqual, ok, rejects } from 'node:assert/strict';
import { join } from 'node:path';
import { checkedCollections } from '@n3x/cli/commands/collection/flake/check';
import { readCollections } from '@n3x/cli/commands/collection/flake/collections';
import { collectionOf, moduleText } from '@n3x/cli/commands/collection/flake/module-text';
import { nixData } from '@n3x/cli/commands/collection/flake/nix-data';
import { EXAMPLES, KEY, ODD_OBJECTS } from '@n3x/cli/testing/flake-objects';
import { GROUPS } from '@n3x/cli/testing/flake-reference';
import { type Declaration, declarationSchema } from '@n3x/core/api/collection-routes';
import { normalized } from '@n3x/core/api/normalize';
import { ROOT } from '../architecture/sources.ts';
import type { Item, Nix } from './item.ts';
import type { Files } from './nix.ts';
import { optionValues } from './option-values.ts';

/** Without the generated options.nix, so that another help text needs no evaluation. */
export const SOURCES = ['check', 'default', 'groups', 'microvm-vms', 'other-names', 'types'].map(
  (name) => `nix/cluster/${name}.nix`,
);
const OWN_SOURCES = [...SOURCES, 'tests/evaluation/collections.ts'];
const TYPES = JSON.stringify(GROUPS, (key, value) => (key === 'help' ? undefined : value));

const output = (modules: string) =>
  `import (n3x + "/nix/cluster") { inputs = { inherit nixpkgs microvm; }; modules = [ ${modules} ]; }`;
const plain = (value: unknown) => JSON.parse(JSON.stringify(value));

/** The declarations of an output `n3x`, which must pass its own check if it `isChecked`. */
export async function declaredBy(nix: Nix, n3x: string, files: Files, isChecked = true): Promise<Declaration[]> {
  const content = await nix.evaluate(
    `let it = ${n3x}; in builtins.seq it.checks.x86_64-linux.n3x.content {
      hosts = [ "router" ];
      n3x = { inherit (it) version collections places; guests = lib.attrNames it.guestModules; };
    }`,
    files,
  );
  if (isChecked) await checkedCollections(GROUPS, content);
  const references = { self: 'github:acme/infra' };
  const source = { here: references, there: references };
  const evaluate = async () => content;
  const { collections = [] } = await readCollections({ evaluate }, GROUPS, source, { existing: [], imageBytes: {} });
  return plain(collections.flatMap(({ objects }) => objects));
}

async function options(nix: Nix): Promise<void> {
  const declared = (text: string, files = {}) =>
    declaredBy(nix, output('./cluster.nix'), { ...files, 'cluster.nix': text }, false);
  const usual = await declared(`{ n3x.collections.home = ${nixData(EXAMPLES)}; }`);
  equal(usual.length, Object.values(EXAMPLES).flatMap(Object.keys).length);
  const odd = ODD_OBJECTS.map((one) => plain(declarationSchema.parse(normalized(one))));
  for (const objects of [usual, odd]) {
    const again = await declared(moduleText('home', await collectionOf(GROUPS, objects, false)));
    deepEqual(new Set(again), new Set(objects));
  }

  const merged = `{ lib, ... }: {
    imports = [ { n3x.collections.home.vms.a = { memory = lib.mkDefault "1G"; sshKeys = [ ./key.pub ]; }; } ];
    n3x.collections.home.vms.a = { memory = "2G"; image = "debian/13"; userData = ./user-data; };
    n3x.collections.home.vms.b = lib.mkIf false { };
    n3x.collections.home.sets."shop.c" = { count = 1; modules = [ (_: throw "a guest was evaluated") ]; };
  }`;
  const [vm, set, ...others] = await declared(merged, { 'key.pub': `${KEY}\n`, 'user-data': '#cloud-config\n' });
  ok(
    vm?.kind === 'vm' &&
      vm.spec.source.kind === 'inline' &&
      set?.kind === 'vmset' &&
      set.template.source.kind === 'inline',
  );
  const { sshKeys, boot } = vm.spec.source;
  deepEqual([vm.spec.memoryMib, sshKeys, boot?.userData, others], [2048, [KEY], '#cloud-config\n', []]);
  deepEqual(set.template.source.modules, [
    { kind: 'flake', ref: 'github:acme/infra', attribute: 'n3x.guestModules.shop_c' },
  ]);
}

const ERRORS: readonly (readonly [line: string, error: RegExp])[] = [
  ['vms.db.memroy = "4G"', /option `n3x.collections.home.vms.db.memroy' does not exist/],
  ['vm.db = { }', /option `n3x.collections.home.vm' does not exist/],
  ['vms.db.memory = "4X"', /vms.db.memory' is not of type `null or size, such as 512, "512M" or "4G"'/],
  ['vms.db.memory = 1.5', /vms.db.memory' is not of type `null or size/],
  ['vms.db.maxLoss = "five minutes"', /vms.db.maxLoss' is not of type `null or duration/],
  ['vms.db.vcpu = 0', /vms.db.vcpu' is not of type .*between 1 and 1024/],
  ['vms.db.net = true', /vms.db.net' is not of type .*set of entries, or list/],
  ['vms.db.failover = "on"', /vms.db.failover' is not of type .*"restart", "off", "stay"/],
  ['vms.db.modules = [ "db.nix" ]', /vms.db.modules.* is not of type .*FLAKE#ATTRIBUTE/],
  ['projects.shop.memory = "4G...8G"', /projects.shop.memory' is not of type .*quota/],
  [
    'backupTargets.nas = { repository = "/a"; keyFile = ./key; }',
    /keyFile' is not of type `null or absolute path on the hosts/,
  ],
  ['devices.gpu.hosts.n1.pcie = { }', /devices.gpu.hosts.n1.pcie' does not exist/],
];

async function errors(nix: Nix): Promise<void> {
  const check = (line: string) =>
    nix.evaluate(`(${output('./cluster.nix')}).checks.x86_64-linux.n3x.content`, {
      'cluster.nix': `{ n3x.collections.home.${line}; }`,
    });
  for (const [line, error] of ERRORS) {
    await rejects(check(line), new RegExp(`${error.source}[^]*In \`\\S+/cluster.nix'`), line);
  }
  await rejects(check('sets.web = { }'), /sets.web.count' was accessed but has no value/);
}

const REPOSITORY = {
  'infra/flake.nix': `{
    inputs = {
      nixpkgs.url = "path:@NIXPKGS@";
      microvm = { url = "path:@MICROVM@"; inputs.nixpkgs.follows = "nixpkgs"; };
      n3x.url = "path:./n3x";
    };
    outputs = inputs: rec {
      n3x = import (inputs.n3x + "/nix/cluster") {
        inherit inputs;
        modules = [ ./cluster.nix ];
        packageFor = _: ./n3xctl;
      };
      inherit (n3x) checks;
    };
  }`,
  'infra/n3x/flake.nix': '{ outputs = _: { }; }',
  'infra/cluster.nix': `{
    n3x.collections.home.vms.db = { disk = "20G"; modules = [ ./db.nix ]; };
    n3x.collections.home.microvm.vms.wiki.config.microvm.mem = 700;
  }`,
  'infra/db.nix':
    '{ inputs, ... }: { imports = [ ./motd.nix ]; environment.etc.lib.text = inputs.nixpkgs.lib.version; }',
  'infra/motd.nix': '{ environment.etc.motd.source = ./motd; }',
  'infra/motd': 'hello',
};

/** Prints one line for each commit: the answer that n3xd gets. The cluster keeps the objects of the first one. */
const COMMITS = `cd infra
mkdir n3x/nix
cp -r "$N3X/nix/cluster" n3x/nix
# Nix would read all of a folder outside its store in each call.
sed -i "s|@NIXPKGS@|$(nix store add --name source "$NIXPKGS")|; s|@MICROVM@|$MICROVM_NIX|" flake.nix
# The package cannot be built here, so the check runs the n3xctl of this checkout.
mkdir -p n3xctl/bin
printf '#!/bin/sh\\nexec "%s" "%s" "$@"\\n' "$NODE" "$N3XCTL" >n3xctl/bin/n3xctl
chmod +x n3xctl/bin/n3xctl
check() {
  visible="/bin /lib /lib64? /usr $CHECKOUT $(dirname "$NODE")"
  if nix flake check --option sandbox-paths "$visible" 2>~/said; then echo passes; else echo fails $(cat ~/said); fi
}
git init -q -b main
git add .
nix flake lock
existing=[]
ask() {
  git -c user.name=n3x -c user.email=n3x@example.org commit -qam change
  flake="git+file://$PWD?ref=main&rev=$(git rev-parse HEAD)"
  echo '{"nix":"nix","timeoutMs":3000000,"sources":{},"imageBytes":{},"flake":"'"$flake"'","existing":'"$existing}" |
    "$NODE" "$N3XCTL" __read-flake
  echo
}
ask | tee ~/first
existing=$("$NODE" -p 'JSON.stringify(JSON.parse(fs.readFileSync(0)).content?.collections[0].objects ?? [])' <~/first)
check
echo hello >README.md
git add .
ask
echo changed >motd
ask
sed -i s/20G/100M/ cluster.nix
ask
check
sed -i s/100M/20X/ cluster.nix
ask
check`;

async function guest(nix: Nix): Promise<void> {
  const programs = `CHECKOUT='${ROOT}' NODE='${process.execPath}' N3XCTL='${join(ROOT, 'packages/cli/bin/n3xctl.mjs')}'`;
  const printed = await nix.shell(`${programs}\n${COMMITS}`, REPOSITORY);
  const [first = '', passed, readme, motd = '', small = '', checked = '', typo = '', typed = ''] = printed.split('\n');
  match(first, /"attribute":"n3x.guestModules.db"}\],"nixpkgs":"path:[^"]+narHash=[^"]+","microvm":"path:/);
  match(first, /"attribute":"n3x.guests.wiki"/);
  equal(readme, first, 'a README changes the guest');
  match(motd, /^{"content"/);
  match(small, /"cluster.nix:2: vms.db: `disk`: \\"100M\\" is too small/);
  match(typo, /vms.db.disk' is not of type .* In `cluster.nix': \\"20X\\"","retriable":false/);
  equal(passed, 'passes');
  match(checked, /^fails .* n3xctl: cluster.nix:2: vms.db: `disk`: "100M" is too small/);
  match(typed, /^fails .*vms.db.disk' is not of type/);
  notEqual(motd, first, 'a file of its module does not change the guest');
}

/** The check has n3x's package wherever there is one, and warns of a size that has no effect. */
async function check(nix: Nix): Promise<void> {
  const scripts = await nix.evaluate(
    `lib.mapAttrs (_: { n3x }: builtins.seq n3x.drvPath (lib.last n3x.args)) (${output('./cluster.nix')}).checks`,
    { 'cluster.nix': '{ n3x.collections.home.vms.router = { flake = ".#router"; memory = 2048; }; }' },
  );
  for (const [system, script] of Object.entries(Object(scripts)))
    match(
      String(script),
      system.endsWith('-linux') ? /^\/nix\/store\/\w+-n3x-[^/]+\/bin\/n3xctl __check-flake/ : /^: /,
    );
}

/** An example of the manual: a module with `n3x.collections`, or a flake that makes the output from one. */
export function collectionExample(name: string, text: string): Item {
  const isFlake = /\boutputs =/.test(text);
  const module = /^\s*\{/.test(text) ? text : `{\n${text}}`;
  const files = isFlake
    ? { 'flake.nix': text, 'cluster.nix': '{ n3x.collections.home.vms.db = { }; }' }
    : { 'cluster.nix': module, 'me.pub': KEY };
  const n3x = isFlake ? '(callFlake ./.).n3x // { inherit (callFlake ./.) checks; }' : output('./cluster.nix');
  return {
    name,
    text,
    sources: [...SOURCES, ...(text.includes('lib.cluster') ? ['flake.nix'] : [])],
    run: async (nix) => ok((await declaredBy(nix, n3x, files)).length > 0, 'it declares nothing'),
  };
}

export function collectionItems(): Item[] {
  return [
    { name: 'collections/options', sources: OWN_SOURCES, text: TYPES, run: options },
    { name: 'collections/errors', sources: OWN_SOURCES, run: errors },
    {
      name: 'collections/values',
      sources: [...SOURCES, 'tests/evaluation/option-values.ts'],
      text: TYPES,
      run: optionValues,
    },
    {
      name: 'collections/check',
      sources: [...OWN_SOURCES, 'nix/package.nix'],
      expectedWarnings: [{ pattern: /n3x: router: `memory` and `vcpu` do not change/, reason: 'the item asks for it' }],
      run: check,
    },
    { name: 'collections/guest', sources: OWN_SOURCES, run: guest },
  ];
}
