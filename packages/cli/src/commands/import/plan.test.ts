import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { networkSpecSchema } from '@n3x/core/model/network/network';
import { bootProblem } from '@n3x/core/model/vm/boot-rules';
import { inlineSourceSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { ByteReader } from './byte-reader.ts';
import { findContents } from './contents.ts';
import type { Findings } from './foreign-vm.ts';
import { addressNotes, type Choices, planImport } from './plan.ts';
import { readOriginal } from './read.ts';
import { emptyVariables, INCUS, incusExport, LIBVIRT, MAC, PROXMOX, UUID } from './test-files.ts';

const DISK = Buffer.alloc(4096, 7);
const TPM = Buffer.from('0201000a00000000000cabcd', 'hex');

function withBytes(at: number, hex: string): Buffer {
  const bytes = Buffer.alloc(4096);
  bytes.write(hex, at, 'hex');
  return bytes;
}

const read = (content: string | Buffer) => readOriginal(new ByteReader(Readable.from([Buffer.from(content)])), 'f');

t.test('plans', async (t) => {
  const linked = withBytes(0, '514649fb000000030000000000000200');
  const cwd = t.testdir({
    'a.raw': DISK,
    'b.raw': DISK,
    'c.raw': DISK,
    'disk-drive-scsi0.raw': DISK,
    'vars.fd': emptyVariables(),
    'small.fd': emptyVariables(131_072),
    'linked.qcow2': linked,
    'linked.img': linked,
    'linked.raw': linked,
    'cut.raw': withBytes(494, '0000000083000000000800000008000055aa'),
    tpm: { 'tpm2-00.permall': TPM },
    locked: Buffer.from(TPM).fill(1, 5, 6),
  });
  const plan = async (content: string | Buffer, disks = '', choices: Choices = {}) => {
    const findings: Findings = { dropped: [], changed: [], notes: [], problems: [] };
    const original = await read(content);
    const found = await findContents(original, disks.split(' ').filter(Boolean), cwd, findings);
    const planned = planImport(original.vm, found, choices, findings);
    const { spec, contents } = planned;
    const problem = bootProblem(inlineSourceSchema.parse(spec.source));
    if (problem !== undefined) throw new Error(problem);
    const layout = spec.source.volumes.map(({ name, bus }) => `${name}:${bus ?? contents.has(name)}`).join(' ');
    return { ...spec, ...spec.source, ...findings, ...planned, layout };
  };

  const proxmox = await plan(PROXMOX, 'scsi1=a.raw sata0=b.raw efidisk0=vars.fd tpmstate0=tpm', {
    net: ['network=lan'],
  });
  t.hasStrict(proxmox, {
    vcpu: 2,
    memoryMib: 256,
    layout: 'scsi1:scsi sata0:sata n3x-efi:true n3x-tpm:true',
    boot: { firmware: 'secure', os: 'windows', machine: 'q35', nic: 'e1000e', uuid: UUID, cloudInit: false },
    interfaces: [{ network: 'lan', mac: MAC }],
  });
  t.same(proxmox.dropped, [
    'pending changes (cores)',
    'snapshot before',
    'cipassword',
    'CD-ROM ide2 (local:iso/setup.iso)',
    'options of scsi1 (iothread)',
    'options of net0 (firewall)',
    'VLAN 20 of net0 (its --net must lead to that VLAN)',
  ]);

  await t.test('notes, tags, the protection and excluded disks stay', async (t) => {
    const text =
      '#Gr%C3%BC%C3%9Fe%3A 100%\n#\n#  two\nscsi0: x:1\nscsi1: x:2,backup=0\nprotection: 1\ntags: prod;c++;_\n[old]\n#no';
    const kept = await plan(text, 'scsi0=a.raw scsi1=b.raw');
    t.strictSame(
      [kept.annotations, kept.labels, kept.isProtected, kept.excluded],
      [{ notes: 'Grüße: 100%\n\n  two' }, { prod: 'true', 'c-plus-plus': 'true' }, true, ['scsi1']],
    );
    t.strictSame(kept.dropped, ['snapshot old', 'tag _ (a label needs a letter or a digit)']);
    const long = await plan(`description: a%0A${'b'.repeat(4093)}😀\nscsi0: x:1\nprotection: 0`, 'scsi0=a.raw');
    t.strictSame([long.annotations['notes-2'], long.isProtected, long.dropped], ['😀', false, []]);
    const domain = LIBVIRT.replace('</name>', '</name><title>Mail</title><description>a &amp; b</description>');
    t.strictSame((await plan(domain)).annotations, { notes: 'Mail\n\na & b' });
  });

  await t.test('pending changes are named, and change nothing', async (t) => {
    const text = 'scsi0: x:1\n[PENDING]\ndelete: !scsi0,net0\nscsi1: x:2\ncipassword: hunter2\n[old]\ncores: 2';
    const { dropped } = await plan(text, 'scsi0=a.raw');
    t.strictSame(dropped, ['pending changes (removal of scsi0, removal of net0, scsi1, cipassword)', 'snapshot old']);
    t.strictSame((await plan('scsi0: x:1\n[PENDING]\n', 'scsi0=a.raw')).dropped, []);
  });

  await t.test('the advice on a fixed address fits the network', async (t) => {
    const networks = [
      { name: 'lan', spec: networkSpecSchema.parse({ ipv4: { subnet: '10.0.0.0/24' } }) },
      { name: 'home', spec: networkSpecSchema.parse({ link: { bridge: 'br0' } }) },
    ];
    const advice = async (net: string) =>
      addressNotes(await plan('scsi0: x:1\nnet0: virtio', 'scsi0=a.raw', { net: [net] }), networks).join();
    t.match(await advice('lan'), /--net network=lan,address=IP/);
    t.equal(await advice('network=lan,address=10.0.0.5'), '');
    t.match(await advice('home'), /^a fixed address of the guest keeps working on home, .*your router$/);
    t.equal(await advice('bridge:br0'), '');
    t.match(await advice('user'), /by DHCP/);
  });

  const withCpu = (line: string) => plan(`scsi0: x:1\ncpu: ${line}`, 'scsi0=a.raw');
  t.equal((await withCpu('x86-64-v3,flags=+pcid;-aes,hidden=1,level=30')).cpu, 'x86-64-v3,+pcid,-aes,level=30,kvm=off');
  t.same((await withCpu('host,phys-bits=40,flags=+nested-virt')).dropped, ['options of cpu (phys-bits, +nested-virt)']);
  t.equal((await withCpu('custom-old')).cpu, undefined);
  t.equal((await plan(PROXMOX)).problems.length, 4, 'all missing files are named at once');
  t.hasStrict(await plan('scsi0: x:1\nide0: x:2\nbootdisk: scsi0\ntpmstate0: x:3', 'scsi0=a.raw ide0=b.raw'), {
    vcpu: 1,
    memoryMib: 512,
    layout: 'scsi0:sata ide0:ide',
    boot: { firmware: 'bios', machine: 'i440fx', tpm: false },
  });
  t.equal(
    (await plan('ide0: x:1\nide1: x:2\nide3: x:3', 'ide0=a.raw ide1=b.raw ide3=c.raw')).layout,
    'ide0:ide ide1:ide ide3:sata',
  );

  const cards = `net0: virtio=${MAC}\nnet1: pcnet=02:6E:00:00:01:00`;
  t.match((await plan(cards, '', { net: ['user'] })).problems, [/one --net for each/]);
  t.match(await plan(cards, '', { net: ['none', 'user'] }), {
    boot: { nic: 'e1000', order: ['net'] },
    changed: [/pcnet/, /was NIC 2, and is NIC 1/, /reserved/],
  });
  t.same((await plan(cards, '', { newMacs: true })).interfaces, [{ type: 'user' }, { type: 'user' }]);

  t.match((await plan(`net0: virtio=${MAC}\nnet1: virtio=${MAC}`)).changed, [/net1 cannot keep the MAC/]);

  t.hasStrict(await plan(LIBVIRT), {
    vcpu: 2,
    memoryMib: 256,
    layout: 'sda:sata vda:virtio n3x-efi:true',
    dropped: ['hostdev pci (a device of the old host)'],
    boot: { firmware: 'uefi', nic: 'rtl8139', uuid: UUID },
    interfaces: [{ mac: MAC }],
  });
  t.match(await plan(LIBVIRT, 'nvram=small.fd'), { layout: /n3x-efi:false/, dropped: [/4 MiB/] });
  t.equal((await plan(LIBVIRT, 'vda=linked.raw')).contents.get('vda')?.isRaw, true, 'a guest may write any header');
  const wrong = {
    'vda=linked.qcow2': /backing file/,
    'vda=linked.img': /looks like qcow2/,
    'vda=cut.raw': /not a whole disk/,
    'vda=b.raw': /same file as sda/,
    'vda=gone': /no such file/,
    'vda=tpm': /neither/,
    'nvram=c.raw': /no UEFI/,
  };
  for (const [disk, why] of Object.entries(wrong)) t.match((await plan(LIBVIRT, disk)).problems, [why]);
  await t.rejects(plan(LIBVIRT, 'vdb=a.raw'), /sda, vda, nvram/);

  t.match((await plan(INCUS, 'root=a.raw nvram=none vtpm=locked')).problems, [/no unencrypted state/]);
  t.hasStrict(await plan(incusExport(DISK, emptyVariables(), TPM)), {
    vcpu: 2,
    memoryMib: 245,
    layout: 'root:scsi n3x-efi:true n3x-tpm:true',
    interfaces: [{ mac: MAC }],
    boot: { firmware: 'secure', os: 'linux', machine: 'q35', uuid: UUID },
    dropped: ['shared directory home (the files in /home)'],
  });

  await t.test('a backup of Proxmox gives its own disks, and never those of the original', async (t) => {
    const disks = `scsi0: local:7/vm-7-disk-0.qcow2\nscsi1: ${cwd}/a.raw,backup=0`;
    const { contents, problems, dropped } = await plan(`${disks}\n#qmdump#map:scsi0:drive-scsi0:local:qcow2:`);
    t.hasStrict(contents.get('scsi0'), { from: `${cwd}/disk-drive-scsi0.raw`, isRaw: true });
    t.match(problems, [/scsi1 .*the backup lacks it/]);
    t.same(dropped, []);
  });

  await t.test('cards keep the order that the guest saw, or the plan tells', async (t) => {
    const card = (slot: number) =>
      `<interface><mac address='52:54:00:00:00:0${slot}'/><address slot='0x0${slot}'/></interface>`;
    const router = await plan(LIBVIRT.replace(/<interface.*/, card(9) + card(3)), '', {
      net: ['bridge:wan', 'bridge:lan'],
    });
    t.same(router.interfaces, [
      { type: 'bridge', bridge: 'lan', mac: '52:54:00:00:00:03' },
      { type: 'bridge', bridge: 'wan', mac: '52:54:00:00:00:09' },
    ]);
    t.match((await plan(`net0: virtio,link_down=1\nnet1: virtio=${MAC}`)).changed, [/net1 was NIC 2, and is NIC 1/]);
  });

  await t.test('no disk, card or firmware goes without a word', async (t) => {
    const cases = [
      ['memory: 64\nunused0: tank:vm-7-disk-3', /detached disk unused0 \(tank:vm-7-disk-3/],
      ['memory: 64\nargs: -drive file=x', /args .*any disk/],
      ['memory: 64\nusb0: host=1-2', /usb0 \(a device of the old host/],
      ['scsi0: x:1\nscsi0: x:2', /an earlier scsi0 \(line 2/],
      ['scsi0: /srv/cloudinit.img', /scsi0 cannot be read/],
      [LIBVIRT.replace(/<loader.*/, '<loader>coreboot.rom</loader>'), /own firmware \(coreboot/],
      [LIBVIRT.replace(/<hostdev.*/, '$&$&'), /2 times hostdev pci/],
      [LIBVIRT.replace('a.raw', 'linked.img'), /vda should be raw/],
      [`${INCUS}  old: {type: disk, source: a.raw, attached: false}`, /detached disk old/],
      [`${INCUS}  db: {type: disk, source: x, pool: p, dependent: true}`, /backup\/db\/volume.img/],
      [`${INCUS}  seed: {type: disk, source: "cloud-init:config"}`, /cloud-init gets no data/],
      [INCUS.replace('  eth0:', '  eth1:'), /eth0 \(only its MAC/],
      [PROXMOX, /new variables enforce Secure Boot/],
    ] as const;
    for (const [content, told] of cases) {
      const { dropped, changed, notes, problems } = await plan(content);
      t.match([dropped, changed, notes, problems].join(), told);
    }
  });

  await t.test('Incus on openSUSE, OPNsense, and LXD', async (t) => {
    t.match(
      (await plan(incusExport(DISK, emptyVariables(), TPM, '', 'ovmf-x86_64-4m-vars.bin'))).layout,
      'n3x-efi:true',
    );
    t.equal((await read(INCUS.replace('Debian', 'OPNsense'))).vm.os, 'other');
    t.equal((await read(`version: 2\ninstance:\n${INCUS.replace(/^/gm, '  ')}`)).vm.uuid, UUID);
  });
});

t.test('an export gives its whole disk, or fails', async (t) => {
  const whole = incusExport(DISK, emptyVariables(4096), TPM);
  const diskOf = async (bytes: Buffer) => buffer((await read(bytes)).packed?.disk.pieces ?? Readable.from([]));
  for (const bytes of [whole, gzipSync(whole), zstdCompressSync(whole)]) t.ok(DISK.equals(await diskOf(bytes)));
  t.ok(DISK.equals(await diskOf(Buffer.concat([whole, Buffer.from('Backup exported successfully!\n')]))));
  await t.rejects(diskOf(whole.subarray(0, -2048)), /ends before/);
  await t.rejects(diskOf(Buffer.from(whole).fill('x', whole.length - 1024)), /invalid entry/);
  await t.rejects(diskOf(Buffer.concat([gzipSync(whole).subarray(0, -8), Buffer.alloc(8)])), /damaged/);
});

t.test('a file from Windows reads the same', async (t) => {
  for (const text of [PROXMOX, LIBVIRT, INCUS]) {
    t.same(await read(Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')), await read(text));
  }
});

t.test('what cannot work is named', async (t) => {
  const cases = [
    ['arch: amd64\nmemory: 512\nrootfs: x:1', /container/],
    [LIBVIRT.replace('hvm', 'exe'), /container/],
    [INCUS.replace('image.os', 'volatile.idmap.base'), /container/],
    [`arch: aarch64\n${PROXMOX}`, /for aarch64/],
    [LIBVIRT.replace('<os>', '<os><kernel>k</kernel>'), /boot loader/],
    [`<domain>${'<a>'.repeat(100_000)}`, /nested too deeply/],
    [LIBVIRT.slice(0, 200), /invalid in line 7/],
    [INCUS.replace(MAC, '***'), /begins with \*/],
    ['memory: 4G', /memory is "4G"/],
    [INCUS.replace('256MB', '50%'), /size like/],
    [INCUS.replace(/ {2}root.*/, ''), /--expanded/],
    [incusExport(DISK, DISK, TPM, 'optimized: true\n'), /--optimized-storage/],
    [zstdCompressSync('VMA\0'), /vma extract/],
    ['hello', /is not a file of/],
  ] as const;
  for (const [content, why] of cases) await t.rejects(read(content), why);
});
