/** The options of a flake: their generated files, what they mean, and the way back from declarations. */
import { deepEqual } from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { type Declaration, declarationSchema } from '@n3x/core/api/collection-routes';
import { normalized } from '@n3x/core/api/normalize';
import * as fc from 'fast-check';
import t from 'tap';
import { VM_FLAGS } from '../../../sdk/requests/vm-flags.ts';
import { EXAMPLES, KEY, ODD_OBJECTS } from '../../../testing/flake-objects.ts';
import { GROUPS, nixOptions, optionTables } from '../../../testing/flake-reference.ts';
import { readCollections } from './collections.ts';
import { collectionOf, moduleText } from './module-text.ts';
import type { Values } from './option-types.ts';

const ROOT = new URL('../../../../../../', import.meta.url);
const SELF = `git+ssh://git.example/infra?ref=main&rev=${'1'.repeat(40)}`;
const NIXPKGS = `github:NixOS/nixpkgs?rev=${'2'.repeat(40)}`;

const plain = (value: unknown) => JSON.parse(JSON.stringify(value));

/** The declarations of a collection, as if Nix had printed it. */
async function declared(
  collection: object,
  guests: string[] = [],
  existing: Declaration[] = [],
): Promise<Declaration[]> {
  const places = { 'home/vms/db': 'cluster.nix:7' };
  const evaluate = async () =>
    plain({ hosts: ['own'], n3x: { version: 1, collections: { home: collection }, places, guests } });
  const references = { self: SELF, nixpkgs: NIXPKGS };
  const present = { existing, imageBytes: { haos: 32 * 2 ** 30 } };
  const { collections } = await readCollections({ evaluate }, GROUPS, { here: references, there: references }, present);
  return plain(collections?.[0]?.objects);
}

t.test('the Nix options and their reference are up to date', async (t) => {
  const page = new URL('docs/reference/flake-options.md', ROOT);
  const [guide = ''] = readFileSync(page, 'utf8').split(/(?<=\n<!-- Generated .* -->\n)/);
  const files = new Map([
    [page, `${guide}\n${optionTables()}\n`],
    [new URL('nix/cluster/options.nix', ROOT), nixOptions()],
  ]);
  for (const [file, text] of files) {
    if (process.env['N3X_REWRITE'] === '1') writeFileSync(file, text);
    t.equal(readFileSync(file, 'utf8'), text, '`npm run generate` writes the file again');
  }
});

t.test('each flag of a VM is an option, and the examples set every option', async (t) => {
  const flags = GROUPS.find(({ kind }) => kind === 'vmset')?.options.map(({ flag }) => flag?.long);
  t.same(
    VM_FLAGS.map(({ long }) => long).filter((long) => !flags?.includes(long)),
    ['--no-ssh', '--no-tpm'],
  );
  for (const { name, options } of GROUPS) {
    const examples = [EXAMPLES[name], name === 'sets' ? EXAMPLES['vms'] : {}].flatMap((one) =>
      Object.values(one ?? {}),
    );
    const unset = options.filter((option) => option.name !== 'extra' && !examples.some((one) => option.name in one));
    t.same(
      unset.map((option) => option.name),
      [],
      `add these to the examples of ${name}`,
    );
  }
});

t.test('options have the units and defaults of the flags', async (t) => {
  const collection = {
    networks: { home: { bridge: 'br0', dhcp: 'external' }, shut: { ipv4: '10.0.0.0/24', vxlan: 'auto', allow: [] } },
    backupTargets: { nas: { repository: '/mnt/nas', keyFile: '/etc/key' } },
    backupSchedules: { nightly: { at: '2:30', keep: '7d' } },
    vms: {
      db: { memory: '4G', disk: '20G', net: ['home'], maxLoss: '5m', modules: [] },
      ha: { image: 'haos', devices: ['zigbee'], after: ['db'] },
      'default.own': { flake: '.' },
      plain: { emulate: false, nixpkgs: 'default', net: [], sshKeys: [`# mine\n${KEY}\n`] },
    },
  };
  const [home, shut, , nightly, db, ha, own, small] = await declared(collection, ['db']);
  t.same(home, {
    kind: 'network',
    name: 'home',
    spec: { holdSeconds: 600, link: { bridge: 'br0', dhcp: 'external' } },
  });
  t.same(shut?.kind === 'network' && shut.spec.rules, []);
  t.match(nightly, { target: 'nas', at: ['02:30'], timeZone: /^UTC$/, keep: { days: 7 } });
  t.match(db, { power: undefined, spec: { memoryMib: 4096, maxLossSeconds: 300, failover: /^restart$/ } });
  t.same(db?.kind === 'vm' && db.spec.source, {
    kind: 'inline',
    hypervisor: 'qemu',
    volumes: [{ name: 'root', sizeMib: 20_480, mountPoint: '/', fsType: 'ext4' }],
    interfaces: [{ type: 'tap', network: 'home' }],
    forwards: [],
    modules: [{ kind: 'flake', ref: SELF, attribute: 'n3x.guestModules.db' }],
    nixpkgs: NIXPKGS,
  });
  const source = {
    volumes: [{ image: 'haos', sizeMib: 32_768 }],
    devices: ['zigbee'],
    nixpkgs: undefined,
    sshKeys: undefined,
  };
  t.match(ha, { spec: { memoryMib: 1024, after: ['db'], stopTimeoutSeconds: 480, source } });
  t.same(own?.kind === 'vm' && [own.name, own.spec.source], ['own', { kind: 'flake', ref: SELF, attribute: 'own' }]);
  t.match(small, {
    spec: {
      placement: { emulate: undefined },
      source: { nixpkgs: undefined, sshKeys: [KEY], interfaces: { length: 0 } },
    },
  });

  const grown = await declared({ vms: { ha: { image: 'haos', disk: '50G' } } });
  t.same(await declared({ vms: { ha: { image: 'haos' } } }, [], grown), grown, 'a disk without a size stays as it is');
});

t.test('a wrong value is one line with its place, and no file of this machine is read', async (t) => {
  const file = new URL('package.json', ROOT).pathname;
  for (const [db, message] of [
    [{ maxLoss: '1s' }, '`maxLoss`: "1s" is too short'],
    [
      { maxLoss: '5m', failover: 'off' },
      '`maxLoss` lets a VM fail over automatically, so it cannot go with `failover` off',
    ],
    [{ volumes: ['name=data,from=v12-0'] }, '`volumes`: add the size of v12-0'],
    [{ vcpu: '2' }, 'vcpu: '],
    [{ after: ['shop.db'] }, '`after`: a VM can only start after VMs of its project'],
    [{ flake: '.#nope' }, '`flake`: this flake has no nixosConfigurations.nope'],
    [{ flake: '.#own', disk: '1G' }, '`flake` defines the whole guest and cannot go with `disk`'],
    [{ flake: '../other' }, '`flake`: the path ../other means nothing on a host'],
    [{ modules: [file] }, '`modules`: a flake needs its attribute'],
    [{ sshKeys: [file] }, '`sshKeys`: not a valid public key'],
    [{ sshKeys: ['-----BEGIN OPENSSH PRIVATE KEY-----\nsecret'] }, '`sshKeys`: this is a private key'],
    [{ extra: { spec: { memory: 1 } } }, 'spec.memory'],
  ] as const) {
    await t.rejects(declared({ vms: { db } }), { message: `cluster.nix:7: vms.db: ${message}` }, message);
  }
  t.match(await declared({ vms: { db: { image: 'a', userData: file } } }), [
    { spec: { source: { boot: { userData: file } } } },
  ]);
  await t.rejects(declared({ vm: {} }), { message: /^n3x.collections.home: .*vms/ });
  await t.rejects(declared({ backupSchedules: { a: { at: '1:00', keep: '1' } } }), {
    message: /a: `target` is missing/,
  });
});

t.test('an export of what options made needs no extra, and means the same', async (t) => {
  const objects = await declared(EXAMPLES);
  for (const withDefaults of [false, true]) {
    const exported = await collectionOf(GROUPS, objects, withDefaults);
    t.same(await declared(exported), objects);
    t.notMatch(moduleText('home', exported), /extra/);
  }
});

t.test('an export loses no field that the API takes', async (t) => {
  const parse = (object: unknown) => declarationSchema.safeParse(normalized(object)).data;
  const objects = ODD_OBJECTS.map((one) => plain(declarationSchema.parse(normalized(one))));
  t.same(await declared(await collectionOf(GROUPS, objects, false)), objects);

  const specs = [...objects, ...(await declared(EXAMPLES))].flatMap((one) => (one.kind === 'vm' ? [one.spec] : []));
  /** Each field from another of these objects, or left out. */
  const mixed = (all: Values[], more = {}) =>
    fc.record(
      {
        ...Object.fromEntries(
          all.flatMap(Object.keys).map((key) => [key, fc.constantFrom(...all.map((one) => one[key]))]),
        ),
        ...more,
      },
      { noNullPrototype: true },
    );
  const sources = specs.map(({ source }) => source).filter(({ kind }) => kind === 'inline');
  const vms = mixed(specs, { source: mixed(sources) })
    .map((spec) => parse(plain({ kind: 'vm', name: 'db', spec })))
    .filter((one) => one !== undefined);
  await fc.assert(
    fc.property(vms, async (vm) => {
      deepEqual(await declared(await collectionOf(GROUPS, [vm], false)), [plain(vm)]);
    }),
  );
  t.pass('mixed VMs');
});

t.test('an export is short, and its texts stay texts', async (t) => {
  const objects = await declared({
    vms: {
      'shop.db': {
        memory: '4G',
        vcpu: 1,
        labels: { nix: 'abort' },
        power: 'running',
        volumes: ['data:1G:/data'],
        forwards: ['80', '2222:22'],
        net: ['home', 'bridge:br0'],
      },
    },
  });
  const text = `{
  n3x.collections.home = {
    vms."shop.db" = {
      memory = "4G";
      volumes.data = { size = "1G"; mountPoint = "/data"; };
      forwards = [ 80 { hostPort = 2222; guestPort = 22; } ];
      labels = { nix = "abort"; };
      nixpkgs = "${NIXPKGS}";
      net = { home = { order = 1; }; br0 = { bridge = "br0"; order = 2; }; };
      microvm = "default";
    };
  };
}
`;
  t.equal(moduleText('home', await collectionOf(GROUPS, objects, false)), text);
});
