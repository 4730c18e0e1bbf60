import t from 'tap';
import { filledFiles, fillTemplate, type Template } from './fill-template.ts';
import { PLACEHOLDERS, readsOwnValues, writeTemplate } from './template.ts';
import { testGuest } from './test-guests.ts';

const key = (owner: string) => `ssh-ed25519 ${'A'.repeat(68)} ${owner}`;
const module = (text: string, name = 'web.nix') => ({ modules: [{ kind: 'text' as const, name, text }] });

t.test('VMs share a template unless their modules, sources or volumes differ', async (t) => {
  const data = { name: 'data', sizeMib: 64, mountPoint: '/data' };
  const first = testGuest('web', { sshKeys: [key('a')], volumes: [data], ...module('{ }') });
  const second = testGuest(
    'shop.db',
    {
      sshKeys: [key('b'), key('c')],
      volumes: [{ ...data, sizeMib: 4096, pool: 'fast' }],
      interfaces: [{ type: 'user' }, { type: 'tap', network: 'lan', routed: true }],
      forwards: [{ guestPort: 80 }],
      ...module('{ }', 'other.nix'),
    },
    { vcpu: 4, memoryMib: 3000, labels: { a: 'b' } },
    7,
  );
  t.ok(writeTemplate(first));
  t.same(writeTemplate(second), writeTemplate(first));
  t.notSame(writeTemplate({ ...first, nixpkgs: 'github:me/nixpkgs' }), writeTemplate(first));
  t.notSame(writeTemplate({ ...first, stateVersion: '24.11' }), writeTemplate(first));
  t.notSame(writeTemplate(testGuest('web', module('{ a = 1; }'))), writeTemplate(testGuest('web', module('{ }'))));
});

t.test('some VMs have no template', async (t) => {
  t.equal(writeTemplate(testGuest('web', { hypervisor: 'firecracker' })), undefined);
  t.equal(writeTemplate(testGuest('web', module('{ config, ... }: { a = config.networking.hostName; }'))), undefined);
  const { machineId: _, ...allocation } = testGuest('web').allocation;
  t.equal(writeTemplate({ ...testGuest('web'), allocation }), undefined);
  t.equal(writeTemplate({ ...testGuest('web'), uid: "a' b" }), undefined);
});

t.test('reading a value of the VM is told from setting one', async (t) => {
  for (const text of [
    'config.networking.hostName == "db"',
    'inherit (config.networking) hostName;',
    'config.microvm.mem',
  ]) {
    t.ok(readsOwnValues(text), text);
  }
  for (const text of ['services.nextcloud.hostName = "x";', 'microvm.cpu = "max";'])
    t.notOk(readsOwnValues(text), text);
});

const P = PLACEHOLDERS;
const STORE = `/nix/store/${'a'.repeat(32)}`;
const RUN = `#!/bin/sh
# Its settings are in ${STORE}-n3x-settings
exec qemu -name ${P.name} -m ${P.memoryMib}M -smp ${P.vcpu} -append 'n3x.name=${P.project}.${P.name}' -sandbox on -drive 'file=${STORE}-n3x-settings,if=none' -netdev 'user,id=${P.interfaceName}' -device 'virtio-net-pci,netdev=${P.interfaceName},mac=${P.mac},romfile=' -last
`;
const template = (files: Template['files'] = {}): Template => ({
  path: `${STORE}-template`,
  system: `${STORE}-system`,
  notes: { vcpu: P.vcpu, mem: P.memoryMib, disks: 0, shell: '/bin/sh', path: '/bin' },
  files: { 'bin/microvm-run': RUN, 'share/microvm/vsock-cid': `${P.cid}\n`, ...files },
});

t.test('a filled template has the values and the interfaces of its VM', async (t) => {
  const interfaces = [{ type: 'tap' as const }, { type: 'macvtap' as const, link: 'eth0' }];
  const files = filledFiles(template(), testGuest('shop.web', { interfaces }, { vcpu: 2, memoryMib: 700 })) ?? {};
  const run = files['bin/microvm-run'];
  t.match(run, "exec qemu -name web -m 700M -smp 2 -append 'n3x.name=shop.web' -sandbox on");
  t.match(run, "'tap,id=n3x42x0,ifname=n3x42x0,script=no,downscript=no,queues=2'");
  t.match(
    run,
    "'tap,id=n3x42x1,fds=3:4' '-device' 'virtio-net-pci,netdev=n3x42x1,mac=02:00:00:00:2a:01,romfile=,mq=on,",
  );
  t.match(run, /^#!\/bin\/sh\n[\s\S]*\nexec 4<>\/dev\/tap\$\(index_of n3x42x1\)\n/);
  t.notMatch(Object.values(files).join(), /n3x-template|73817|a-n3x-settings/);
  t.equal(files['share/microvm/vsock-cid'], '45\n');
  t.match(files['bin/tap-up'], 'tuntap add name n3x42x0 mode tap user microvm vnet_hdr multi_queue\n');

  const bridged = filledFiles(template(), testGuest('web', { interfaces: [{ type: 'bridge', bridge: 'br0' }] }));
  t.notMatch(bridged?.['bin/microvm-run'], /sandbox/, 'which would forbid the helper');
  t.notMatch(filledFiles(template(), testGuest('web'))?.['bin/microvm-run'], /netdev/);
});

t.test('a VM may be named like a placeholder', async (t) => {
  const run = filledFiles(template(), testGuest(`a${P.vcpu}`))?.['bin/microvm-run'];
  t.match(run, `-name a${P.vcpu} -m 512M -smp 1 `);
});

t.test('the shell that builds a runner ends last, so that Nix does not kill it', async (t) => {
  t.match(fillTemplate(template(), testGuest('web')), /args = \[ "-euc" ".*\\nexit" \];/);
});

t.test('a template of an unknown form is not filled', async (t) => {
  const guest = testGuest('web');
  t.type(fillTemplate(template(), guest), 'string');
  const unknown: Template['files'][] = [
    { 'bin/microvm-run': RUN.replace('romfile=', 'romfile=,new=on') },
    { 'bin/microvm-run': RUN.replaceAll('-n3x-settings', '-other') },
    { 'bin/helper': `exec ${STORE}-${P.name}.conf` },
    { 'bin/tap-up': 'own commands' },
  ];
  for (const files of unknown) t.equal(fillTemplate(template(files), guest), undefined);
});
