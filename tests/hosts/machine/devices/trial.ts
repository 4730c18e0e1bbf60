/** Lends real devices of the kernel to real QEMUs. It runs only within the machine of `../devices.test.ts`. */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { exec } from '@n3x/agent/base/exec';
import { DeviceLender } from '@n3x/agent/drivers/devices/device-lender';
import { Inventory } from '@n3x/agent/drivers/devices/inventory';
import { readPci, readUsb } from '@n3x/agent/drivers/host/hardware';
import { Layout } from '@n3x/agent/drivers/microvm/layout';
import type { MapRequest } from '@n3x/core/api/device-routes';
import { DEVICES_FILE } from '@n3x/core/guest/devices';
import type { NamedMapping } from '@n3x/core/model/device/device';

assert.match(readFileSync('/proc/cmdline', 'utf8'), /n3x\.device-trial/, 'this takes devices away from its machine');

const host = { name: 'n1', root: '/', shareRoots: [], links: [], exec };
const owner = { uid: 900, gid: 900 };
const layout = new Layout({ stateDir: '/vms', gcrootsDir: '/roots', owner });
const passed = (what: string) => console.log(`passed: ${what}`);
let daemon = new AbortController();
let lender = newLender();

function newLender(): DeviceLender {
  return new DeviceLender({
    ...host,
    layout,
    hasUnits: false,
    directory: '/loans',
    journal: console,
    onChange: () => undefined,
    signal: daemon.signal,
  });
}

/** The test outside has the time limit. */
async function until(check: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await check())) await sleep(1000);
}

async function map(name: string, request: MapRequest): Promise<NamedMapping> {
  const inventory = await Inventory.read(host);
  const mapping = { ...(await inventory.resolve(request)), name };
  await inventory.check(mapping);
  return mapping;
}

async function drivers(): Promise<string> {
  const card = (await readPci('/')).filter(({ address }) => address.startsWith('0000:00:06'));
  return [...card, ...(await readUsb('/'))].map(({ driver }) => driver).join();
}

/** Starts QEMU without privileges, and records its run as a supervisor does. */
async function start(name: string, devices: NamedMapping[], hasPorts: boolean, more: string[] = []) {
  const guest = {
    text: '',
    type: (_line: string): unknown => undefined,
    kill: async (): Promise<unknown> => undefined,
  };
  await lender.lend({ name, devices, memoryMib: 128, hasPorts }, async () => {
    const machine = hasPorts ? 'q35' : 'microvm,acpi=on,rtc=on -machine pcie=on';
    const words = `-M ${machine} -m 128 -nodefaults -display none -monitor stdio -qmp unix:qmp.sock,server=on,wait=off -readconfig ${DEVICES_FILE}`;
    const qemu = spawn('qemu-system-x86_64', [...words.split(' '), ...more], {
      cwd: layout.directory(name),
      ...owner,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    qemu.on('exit', (_, signal) => assert.equal(signal, 'SIGKILL', guest.text));
    qemu.stdout.on('data', (part) => {
      guest.text += part;
    });
    const run = {
      id: name,
      supervisor: 'direct' as const,
      pid: qemu.pid ?? 0,
      startTicks: '1',
      bootId: 'boot',
      startedAtMs: 0,
      restarts: 0,
      runner: '',
      consoleOffset: 0,
      stopping: false,
      readySeen: false,
    };
    await layout.updateMarker(name, (marker) => ({ ...marker, run }));
    guest.type = (line) => qemu.stdin.write(`${line}\n`);
    guest.kill = async () => {
      qemu.kill('SIGKILL');
      await once(qemu, 'exit');
      await layout.updateMarker(name, (marker) => ({ ...marker, run: null }));
    };
  });
  return guest;
}

mkdirSync('/vms');
for (const name of ['a', 'b'])
  await layout.create(name, {
    format: 1,
    uid: name,
    epoch: 1,
    builtGeneration: 1,
    restarts: 0,
    volumes: [],
    run: null,
  });
await until(() => existsSync('/dev/sda'));
const OWN = 'e1000,ahci,usb-storage';

await assert.rejects(map('disk', { pci: '00:04' }), /holds the host's disk vda/);
await assert.rejects(map('uplink', { pci: '00:05' }), /holds the host's link eth0/);
for (const program of ['mkswap', 'swapon']) execFileSync('/busybox', [program, '/dev/sda']);
for (const request of [{ usb: '46f4:0001' }, { pci: '00:07' }])
  await assert.rejects(map('stick', request), /host's disk sda/);
execFileSync('/busybox', ['swapoff', '/dev/sda']);
passed('the disks and the uplink of the host are refused');

const card = await map('card', { pci: '00:06.0' });
const stick = await map('stick', { usb: '46f4:0001' });
assert.ok(card.type === 'pci' && card.functions.length === 2 && stick.type === 'usb' && stick.serial === 'TRIAL');
const other = { ...card, functions: card.functions.map((one) => ({ ...one, id: '10de:2504' })) };
await assert.rejects(start('a', [other], false), /has 8086:100e at 0000:00:06.0 instead of 10de:2504/);
await assert.rejects(start('a', [card, { ...stick, serial: 'GONE' }], false), /device stick: n1 has no USB/);
assert.equal(await drivers(), OWN);
passed('another id, or a device that is gone, refuses the start');

const first = await start('b', [card, stick], false, ['-S']);
first.type('info qom-tree /machine/peripheral');
await until(() => /n3x-pci0-1 \(vfio-pci\).*n3x-usb0 \(usb-host\)/s.test(first.text));
for (const one of [card, stick]) await assert.rejects(start('a', [one], false), /in use by b/);
passed('the microvm machine takes the whole group, and a second VM names the holder');

daemon.abort();
await first.kill();
assert.match(await drivers(), /^vfio-pci,vfio-pci/);
daemon = new AbortController();
lender = newLender();
await until(() => readdirSync('/loans').length === 0);
assert.equal(await drivers(), OWN);
passed('the next daemon gives back the devices of a killed VM');

// The guest is SeaBIOS, because Linux is too slow in an emulator within an emulator. It reads the name of the drive by DMA.
// Its clock counts instructions, and fast: so its pauses are cheap, and its time limits do not depend on the load.
const FIRMWARE = '-icount shift=8 -boot menu=off -debugcon file:firmware.log -global isa-debugcon.iobase=0x402';
const guest = await start('a', [card, stick], true, FIRMWARE.split(' '));

async function assertSeen(boot: number): Promise<void> {
  const boots = async () => ((await layout.readFile('a', 'firmware.log')) ?? '').split('No bootable device');
  await until(async () => (await boots()).length > boot);
  const text = (await boots())[boot - 1] ?? '';
  for (const words of ['01:00.0 id=8086:100e', 'AHCI/0: TRIAL', 'USB MSC blksize=512', 'not a bootable disk'])
    assert.ok(text.includes(words), `${words} is not in ${text}`);
}

await assertSeen(1);
passed('a guest on q35 sees both functions, and reads from the card and the stick');

console.log('please: device_del stick1');
await until(() => /TRIAL is gone: plug it into n1/.test(lender.lacks('a') ?? ''));
console.log('please: device_add usb-storage,drive=stick2,serial=TRIAL,port=2');
await until(() => lender.lacks('a') === undefined);
guest.type('system_reset');
await assertSeen(2);
passed('an unplugged stick is reported, and the guest sees it after a replug into another port');

for (const { node } of await readUsb('/')) chownSync(node, -1, 7);
await guest.kill();
await layout.remove('a');
await lender.reconcile('a');
assert.equal(await drivers(), OWN);
assert.deepEqual(
  (await readUsb('/')).map(({ node }) => `${statSync(node).uid}:${statSync(node).gid}`),
  ['0:7'],
);
passed('deleting the VM gives both back');

// With this, the kernel refuses the next bind to e1000.
writeFileSync('/sys/bus/pci/devices/0000:00:06.0/driver_override', 'other');
for (let starts = 0; starts < 2; starts += 1) {
  await lender.lend({ name: 'b', devices: [card], memoryMib: 128, hasPorts: false }, async () => {
    assert.match(await drivers(), /^vfio-pci,vfio-pci/);
  });
  await lender.reconcile('b');
  assert.equal(await drivers(), ',ahci,usb-storage');
}
passed('a driver that refuses its card holds up neither the other functions nor the next start');
