import { randomBytes } from 'node:crypto';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { DriverFailure } from '../../../../base/failure.ts';
import { exists } from '../../../../base/files.ts';
import { scratch } from '../../../../base/test-scratch.ts';
import { type Conversion, convertImage } from './convert.ts';
import { MIB, NAMING, SEALED, shell, trySandbox } from './test-images.ts';

const DISK = Buffer.alloc(4 * MIB);
for (const at of [4096, 3 * MIB]) DISK.write(randomBytes(100_000).toString('hex'), at);

const to = (format: string, name = 'in') => `qemu-img convert -f raw -O ${format} disk ${name}`;
const STREAM = 'vmdk -o subformat=streamOptimized';
const PARTS = `${to(STREAM, 'a.vmdk')}; echo '<Envelope/>' >a.ovf`;
const patch = (at: number, bytes: string) => `printf '${bytes}' | dd of=in bs=1 seek=${at} conv=notrunc`;
const table = (label: string, type: string) =>
  `truncate -s 40M in; echo 2048,72000,${type} | sfdisk --no-tell-kernel -X ${label} in`;
const loaders = (...names: string[]) =>
  `mkdir -p tree/EFI/BOOT; for name in $(seq 40) ${names.join(' ')}; do echo >tree/EFI/BOOT/BOOT$name.EFI; done`;
const esp = (flags: string) => `mkfs.vfat ${flags} -n EFI --offset 2048 in 36000; mcopy -s -i in@@1M tree/EFI ::`;

/** The conversion of the file `in`, which a script makes. */
async function prepared(t: Test, script: string, more: Partial<Conversion> = {}): Promise<Conversion> {
  const root = await scratch(t);
  await writeFile(join(root, 'disk'), DISK);
  await shell(root, `ln disk marker; ${script}`);
  const bounds = { limitBytes: 64 * MIB, signal: new AbortController().signal, checkRoom: () => Promise.resolve() };
  return { input: join(root, 'in'), directory: join(root, 'out'), ...bounds, ...more };
}

async function fails(t: Test, job: Conversion, failure: object, name: string): Promise<void> {
  const error = await convertImage(job).catch((thrown: unknown) => thrown);
  t.match(error instanceof DriverFailure ? { ...error, message: error.message } : error, failure, name);
  t.same([await readdir(job.directory), await exists(job.input)], [[], false], 'no file is left');
}

t.test('every format gives the same sparse disk', async (t) => {
  for (const [format, script] of [
    ['raw', 'cp --sparse=always disk in; mkdir -p out/converting; touch out/converting/image.next'],
    ...['xz -0', 'gzip', 'zstd', 'bzip2'].map((program) => ['raw', `${program} <disk >in`] as const),
    ['raw', 'gzip <disk >in; head -c 900000 /dev/zero >>in'],
    ['qcow2', to('qcow2 -o compat=0.10')],
    ['qcow2', to('qcow2 -o preallocation=metadata')],
    ['qcow2', `${to('qcow2 -c', 'a')}; xz -0 <a >in`],
    ['vmdk', to('vmdk')],
    ['vhd', to('vpc -o force_size=on')],
    ['vhd', to('vpc -o force_size=on,subformat=fixed')],
    ['vhdx', to('vhdx')],
    ['vdi', to('vdi')],
    ['ova', `${PARTS}; tar -H ustar -cf in a.ovf a.vmdk`],
    ...['pax', 'gnu'].map(
      (kind) => ['ova', `gzip <disk >${'a'.repeat(120)}.img.gz; tar -H ${kind} -czf in a*`] as const,
    ),
  ] as const) {
    const job = await prepared(t, script);
    const { path, ...facts } = await convertImage(job);
    t.same(facts, { type: 'disk', format, bytes: DISK.length }, script);
    const { blocks, mode } = await stat(path);
    t.same([DISK.equals(await readFile(path)), blocks * 512 < MIB, mode & 0o777], [true, true, 0o600]);
    t.same([await readdir(job.directory), await exists(job.input)], [['image.raw'], false]);
  }
});

t.test('wrong files are refused', async (t) => {
  for (const [message, script] of [
    ...Object.values(NAMING).map(([script]) => [/refers to another file/, script] as const),
    [/parent of a VMDK/, `${PARTS}; qemu-img create -f vmdk -F vmdk -b a.vmdk in`],
    [/one part of a VMDK/, `${to('vmdk -o subformat=twoGbMaxExtentSparse', 'a.vmdk')}; mv a-s001.vmdk in`],
    [/parent of a VHD/, `${to('vpc')}; ${patch(63, '\\4')}`],
    [
      /encrypted/,
      'qemu-img create --object secret,id=s,data=x -f qcow2 -o encrypt.format=aes,encrypt.key-secret=s in 1M',
    ],
    [/is a link/, 'ln -s disk a.vmdk; tar -cf in a.vmdk'],
    [/is a link/, 'ln disk a.vmdk; tar -cf in disk a.vmdk'],
    [/2 disks/, `${PARTS}; cp a.vmdk b.vmdk; tar -cf in a.* b.*`],
    [/no file that is named like a disk image/, 'tar -cf in marker'],
    [/descriptor/, `${NAMING.descriptor[0]}; mv in a.vmdk; tar -cf in a.vmdk`],
    [/a web page/, "echo '<!DOCTYPE html><p>Log in' >in"],
    [/is text/, 'seq 1000 | head -c 1024 >in'],
    [/empty/, ': >in'],
    [/empty/, ': | gzip >in'],
    [/zip/, `cp disk in; ${patch(0, 'PK\\3\\4')}`],
    [/too many layers of compression/, 'gzip <disk | gzip | gzip | gzip >in'],
    [/riscv64/, `${table('gpt', 'U')}; ${loaders('RISCV64')}; ${esp('')}`],
  ] as const) {
    await fails(t, await prepared(t, script), { reason: 'ImageRefused', retriable: false, message }, script);
  }
});

t.test('files without their end are refused', async (t) => {
  const half = 'truncate -s $(($(stat -c %s in) / 1024 * 512)) in';
  for (const script of [
    ...['qcow2', 'qcow2 -c', 'vmdk', STREAM, 'vpc', 'vhdx', 'vdi'].map((format) => `${to(format)}; ${half}`),
    ...['xz -0', 'gzip', 'zstd', 'bzip2'].map((program) => `${program} <disk >in; ${half}`),
    ...['gpt', 'dos'].map((label) => `${table(label, 'L')}; ${half}`),
    `${to('qcow2')}; truncate -s -512 in`,
    `${to('qcow2')}; truncate -s 100K in`,
    `${PARTS}; tar -cf in a.*; ${half}`,
    `xorriso -as mkisofs -o in disk; ${half}`,
    'head -c 100000 disk >in',
  ]) {
    await fails(t, await prepared(t, script), { reason: 'ImageRefused', retriable: false }, script);
  }
});

t.test("a refusal by qemu-img has that program's reason", async (t) => {
  const job = await prepared(t, `${to('qcow2')}; ${patch(7, '\\7')}`);
  await fails(t, job, { message: /Unsupported qcow2 version 7/ }, 'a later version');
});

t.test('size, room and the signal end the work', async (t) => {
  const over = { reason: 'OverLimit', retriable: false };
  await fails(
    t,
    await prepared(t, 'qemu-img create -f qcow2 in 1P'),
    { ...over, message: /1024.0 TiB.*64.0 MiB/ },
    '1 PiB',
  );
  const checkRoom = () => Promise.reject(new DriverFailure('DiskFull', 'no room', true));
  await fails(t, await prepared(t, 'cp disk in', { limitBytes: MIB }), over, 'raw');
  for (const script of ['gzip <disk >in', 'zstd <disk >in', to('vdi')]) {
    await fails(t, await prepared(t, script, { limitBytes: MIB }), over, script);
    await fails(t, await prepared(t, script, { checkRoom }), { message: 'no room' }, script);
    const cancel = new AbortController();
    const job = await prepared(t, script, { signal: cancel.signal, checkRoom: async () => cancel.abort() });
    await fails(t, job, { reason: 'Cancelled' }, script);
  }
});

t.test('a disk that is said to be raw stays as it is', async (t) => {
  const job = await prepared(t, NAMING.disguised[0], { format: 'raw' });
  const before = await readFile(job.input);
  t.ok(before.equals(await readFile((await convertImage(job)).path)));
});

t.test('the content shows the architecture', async (t) => {
  const bootImage = 'mkfs.vfat -C efi.img 1440; mcopy -s -i efi.img tree/EFI ::';
  for (const [type, system, script] of [
    ['disk', 'aarch64-linux', table('gpt', 'b921b045-1df0-41c3-af44-4c6f280d3fae')],
    ['disk', 'x86_64-linux', `${table('gpt', 'U')}; ${loaders('X64', 'IA32')}; ${esp('-F32 -s1')}`],
    ['disk', 'aarch64-linux', `${table('dos', 'ef')}; ${loaders('AA64')}; ${esp('-F16 -s2')}`],
    ['disk', undefined, `${table('gpt', 'U')}; ${loaders('X64', 'AA64')}; ${esp('')}`],
    ['iso', 'x86_64-linux', `${loaders('X64')}; xorriso -as mkisofs -o in tree`],
    [
      'iso',
      'aarch64-linux',
      `${loaders('AA64')}; ${bootImage}; xorriso -as mkisofs -e efi.img -no-emul-boot -o in efi.img`,
    ],
  ] as const) {
    const image = await convertImage(await prepared(t, script));
    t.same([image.type, image.system], [type, system], script);
  }
});

t.test('the sandbox alone keeps other files out of a disk', async (t) => {
  t.same(await trySandbox(await scratch(t)), SEALED);
});

t.test('without a sandbox, nothing is converted', async (t) => {
  const denied = String.raw`printf '#!/bin/sh\necho bwrap: Creating new namespace failed >&2; exit 1' >bwrap; chmod +x bwrap`;
  const job = await prepared(t, `${to('qcow2')}; ${denied}`);
  const { PATH } = process.env;
  t.teardown(() => void Object.assign(process.env, { PATH }));
  process.env['PATH'] = `${join(job.input, '..')}:${PATH}`;
  await fails(t, job, { reason: 'Unsupported', message: /cannot run qemu-img in a sandbox \(bwrap: / }, 'refused');
});
