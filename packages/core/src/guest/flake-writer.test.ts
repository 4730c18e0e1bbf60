import * as fc from 'fast-check';
import t from 'tap';
import { hypervisorSchema, vmSpecSchema } from '../model/vm/vm.ts';
import { type FlakeInput, findUnsupported, writeFlake } from './flake-writer.ts';
import { testGuest } from './test-guests.ts';

const KEY = `ssh-ed25519 ${'A'.repeat(68)} me "and" $you`;
const textOf = (input: FlakeInput): string => writeFlake(input).files['flake.nix'] ?? '';

t.test('a flake has its inputs, its modules in their order, and the options of its VM', async (t) => {
  const source = {
    interfaces: [{ type: 'user' as const }, { type: 'macvtap' as const, link: 'eth0' }],
    forwards: [{ guestPort: 80, hostPort: 8080 }],
    volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/data' }],
    modules: [
      { kind: 'text' as const, name: 'my module.nix', text: '{ }' },
      { kind: 'flake' as const, ref: 'github:me/modules', attribute: 'web' },
      { kind: 'flake' as const, ref: 'github:me/modules', attribute: 'lib.modules.db' },
    ],
  };
  const { files, unsupported } = writeFlake(testGuest('web', source, { vcpu: 2, memoryMib: 1024 }));
  t.same(unsupported, []);
  const modules = [
    'defaults',
    'identity',
    'runner',
    'settings',
    'live',
    'emergency',
    'units',
    'clone-key',
    'private-directories',
    'hardware',
    'panic',
    '0-my-module',
    'agent',
    'switch',
    'user-ids',
  ];
  t.same(Object.keys(files), ['n3x-settings', ...modules.map((name) => `modules/${name}.nix`), 'flake.nix']);
  const flat = (files['flake.nix'] ?? '').replace(/\s+/g, ' ');
  for (const part of [
    'nixpkgs = { url = "github:NixOS/nixpkgs/nixos-unstable"; };',
    'microvm = { url = "github:microvm-nix/microvm.nix"; inputs = { nixpkgs = { follows = "nixpkgs"; }; }; };',
    'module2 = { url = "github:me/modules"; };',
    './modules/0-my-module.nix inputs.module1.nixosModules.web inputs.module2.lib.modules.db',
    'fileSystems."/data".autoResize = lib.mkOverride 1200 true;',
    '(import ./modules/user-ids.nix [ "/data" ])',
    'nixosConfigurations.web = guest',
    'networking = { hostName = "web"; }; microvm = { hypervisor = "qemu"; vcpu = 2; mem = 1024;',
    '{ type = "macvtap"; id = "n3x42x1"; mac = "02:00:00:00:2a:01"; macvtap = { link = "eth0"; mode = "bridge"; }; }',
    '{ from = "host"; proto = "tcp"; host = { port = 8080; }; guest = { port = 80; }; }',
    '{ image = "data.img"; size = 64; autoCreate = false; mountPoint = "/data"; fsType = "ext4"; serial = "data"; }',
    'vsock = { cid = 45; }; kernelParams = [ "n3x.name=web" "n3x.uid=uid-42" ];',
  ]) {
    t.ok(flat.includes(part), part);
  }
});

t.test('the state version is the one of the VM, else the release', async (t) => {
  t.match(textOf(testGuest('web')), 'system.stateVersion = lib.mkOverride 1200 lib.trivial.release;');
  t.match(textOf({ ...testGuest('web'), stateVersion: '25.05' }), 'stateVersion = lib.mkOverride 1200 "25.05";');
});

t.test('settings are in the system only if the hypervisor has no room for their disk', async (t) => {
  const volumes = (count: number) => Array.from({ length: count }, (_, at) => ({ name: `v${at}`, sizeMib: 1 }));
  const taps = (count: number) => Array.from({ length: count }, () => ({ type: 'tap' as const }));
  const isInSystem = (...args: Parameters<typeof testGuest>) => textOf(testGuest(...args)).includes('"n3x/settings"');
  t.equal(isInSystem('web', { hypervisor: 'alioth' }), true);
  t.equal(isInSystem('web', { hypervisor: 'stratovirt', volumes: volumes(4) }), false);
  t.equal(isInSystem('web', { hypervisor: 'stratovirt', volumes: volumes(4) }, { secrets: ['a'] }), true);
  t.equal(isInSystem('web', { volumes: volumes(16), interfaces: taps(3) }), false);
  t.equal(isInSystem('web', { volumes: volumes(16), interfaces: taps(4) }), true);
});

t.test('volumes keep the ids of users where NixOS cannot', async (t) => {
  const keepers = (...mounts: (string | undefined)[]) => {
    const volumes = mounts.map((mountPoint, at) => {
      return { name: `v${at}`, sizeMib: 64, mountPoint, fsType: mountPoint === '/fat' ? 'vfat' : 'ext4' } as const;
    });
    return /user-ids.nix (\[[^\]]*\])/.exec(textOf(testGuest('db', { volumes })))?.[1]?.replace(/\s+/g, ' ');
  };
  t.equal(keepers('/data', '/fat', undefined, '/run/x', '/home'), '[ "/data" "/home" ]');
  for (const path of ['/', '/var', '/var/lib']) {
    t.equal(keepers(path), undefined, path);
    t.equal(keepers('/data', path), '[ "/data" ]', 'a disk that comes later gets the ids from the older volume');
  }
  t.equal(keepers(), undefined);
});

t.test('what a hypervisor cannot do is named', async (t) => {
  const problems = (source: object) => findUnsupported(vmSpecSchema.parse({ source: { kind: 'inline', ...source } }));
  t.same(problems({ hypervisor: 'firecracker', interfaces: [{ type: 'bridge', bridge: 'br0' }, { type: 'tap' }] }), [
    'firecracker does not support interfaces of type bridge: use tap',
  ]);
  t.same(problems({ interfaces: [{ type: 'user' }, { type: 'user' }], forwards: [{ guestPort: 1 }] }), [
    'forwarded ports allow only one interface of type user',
  ]);
  t.same(
    problems({
      volumes: [
        { name: 'a', sizeMib: 1, mountPoint: '/x' },
        { name: 'b', sizeMib: 1, mountPoint: '/x' },
      ],
    }),
    ['two volumes are mounted at /x'],
  );
});

t.test('names of modules become file names, whatever they are', async () => {
  await fc.assert(
    fc.property(
      fc.string({ unit: 'grapheme', minLength: 1, maxLength: 128 }),
      fc.string({ minLength: 1 }),
      (name, text) => {
        const { files } = writeFlake(testGuest('web', { modules: [{ kind: 'text', name, text }] }));
        const file = Object.keys(files).find((one) => one.startsWith('modules/0'));
        return file !== undefined && /^modules\/0-[A-Za-z0-9_-]*\.nix$/.test(file) && files[file] === text;
      },
    ),
  );
});

t.test(
  'a file system is mounted by the label that it bears, and by its place where another has the same',
  async (t) => {
    const source = (...names: string[]) => ({
      volumes: names.map((name) => ({ name, sizeMib: 1, mountPoint: `/${name}` })),
    });
    const labels = (names: string[], volumes: { name: string; madeAs?: string }[]): string[] => {
      const text = textOf({ ...testGuest('web', source(...names)), volumes });
      t.notMatch(text, /label = /, 'microvm.nix would warn of it');
      return names.map((name) => {
        const device = new RegExp(`fileSystems."/${name}".device = lib.mkOverride 90 "/dev/disk/by-label/(\\w+)";`);
        return `${name}=${device.exec(text)?.[1] ?? ''}`;
      });
    };
    t.same(labels(['data', 'log'], []), ['data=data', 'log=log']);
    t.same(labels(['old', 'log'], [{ name: 'old', madeAs: 'data' }, { name: 'log' }]), ['old=data', 'log=log']);
    t.same(labels(['old', 'data'], [{ name: 'old', madeAs: 'data' }, { name: 'data' }]), ['old=', 'data=']);
  },
);

t.test('no hypervisor is handed what it has not', async (t) => {
  for (const hypervisor of hypervisorSchema.options) {
    const text = textOf(testGuest('web', { hypervisor, volumes: [{ name: 'data', sizeMib: 1, fsType: 'vfat' }] }));
    t.equal(text.includes('vsock'), hypervisor !== 'stratovirt', `${hypervisor}: vsock`);
    t.equal(
      text.includes('serial ='),
      !['cloud-hypervisor', 'firecracker', 'kvmtool', 'alioth'].includes(hypervisor),
      `${hypervisor}: serial`,
    );
    t.match(text, /mountPoint = null;/);
    t.notMatch(text, /label =/);
  }
});

t.test('a login, where somebody may log in', async (t) => {
  t.notMatch(textOf(testGuest('web')), /login/);
  const { files } = writeFlake(testGuest('web', { sshKeys: [KEY] }));
  t.match(files['flake.nix'], './modules/login.nix');
  const having = Object.keys(files).filter((file) => files[file]?.includes('AAAA'));
  t.same(having, ['n3x-settings'], 'the key is no part of the system');
});

t.test('a machine id is given to new VMs, and those that are there keep theirs', async (t) => {
  const now = testGuest('web');
  const { machineId, ...allocation } = now.allocation;
  t.notMatch(textOf({ ...now, allocation }), /machineId/);
  t.match(textOf(now), `machineId = "${machineId}";`);
});

t.test('a copy of an XFS volume can be mounted beside its original', async (t) => {
  const types = { data: 'xfs', old: 'xfs', log: 'ext4' } as const;
  const volumes = Object.entries(types).map(([name, fsType]) => ({
    name,
    fsType,
    sizeMib: 300,
    mountPoint: `/${name}`,
  }));
  t.same(textOf(testGuest('web', { volumes })).match(/\w+(?="\.options = \[ "nouuid" \];)/g), ['data', 'old']);
});
