/**
 * Takes a pool on LVM or ZFS through its trials, on a machine with spare disks: `block-pools.ts lvm-thin|zfs [PART...]`.
 * docs/internals/lab.md says what they need.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { PACKAGE } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { blockStorage, LOAD_MODULES } from './blocks/storage.ts';

const N3X = join(PACKAGE, 'lib/n3x');
const LIMIT = { timeoutMs: 3 * 3_600_000 };
const POOL = '/srv/blocks';
const PARTS = ['suite', 'replicas', 'rounds', 'trim', 'crashes', 'guest', 'full', 'health', 'power-cut', 'n3xd'];

/** For each type: its keys, and shell commands that make its storage usable after a boot, make it, and list it. */
const TYPES = new Map([
  [
    'lvm-thin',
    {
      keys: 'thin_pool = "lab-vg/vms"',
      load: LOAD_MODULES['lvm-thin'],
      make: 'vgcreate -s 1m lab-vg /dev/vdb; lvcreate --type thin-pool --size 1g --name vms lab-vg',
      list: 'lvs -o name',
      version: 'lvm version | head -n 1; thin_check --version',
    },
  ],
  [
    'zfs',
    {
      keys: 'dataset = "tank/vms"',
      load: `${LOAD_MODULES.zfs}; zpool import -a`,
      make: 'zpool create -m none tank /dev/vdb; zfs create -o volmode=dev -o compression=on tank/vms',
      list: 'zfs list -t all -o name',
      version: 'zfs version',
    },
  ],
]);

const [type = '', ...named] = process.argv.slice(2);
const storage = TYPES.get(type);
assert.ok(storage !== undefined, `name a type: ${[...TYPES.keys()].join(' or ')}`);
const { keys, load, make, list, version } = storage;
for (const part of named) assert.ok(PARTS.includes(part), `there is no part ${part}, only ${PARTS.join(', ')}`);
const parts = named.length > 0 ? named : PARTS;

async function within(host: Host, ...names: string[]): Promise<void> {
  const trial = join(N3X, 'tests/hosts/machine/block-pool-trial.ts');
  const [program, ...words] = await host.enter([join(PACKAGE, 'lib/node'), '--no-warnings', trial, type, ...names]);
  const child = spawn(program, words, { stdio: ['ignore', 'inherit', 'inherit'], timeout: LIMIT.timeoutMs });
  assert.deepEqual(await once(child, 'exit'), [0, null], 'the trial within the machine passes');
}

/** Without random addresses, the emulator can reuse its translation of a program. */
function prepare(host: Host, script: string): Promise<string> {
  return host.must(['sh', '-ec', `echo 0 >/proc/sys/kernel/randomize_va_space; ${script}`], LIMIT);
}

function n3xctl(host: Host, ...words: string[]): Promise<string> {
  return host.must(['n3xctl', ...words, '--timeout', '20m'], LIMIT);
}

/** Waits with few looks, because each takes the machine's only processor. */
async function slowly(what: string, check: () => Promise<boolean>): Promise<void> {
  await until(what, LIMIT.timeoutMs, () => sleep(5_000).then(check));
}

function noDeviceIsLeft(host: Host): Promise<void> {
  return slowly('no device is left', async () => !(await host.must(['sh', '-c', list], LIMIT)).includes('n3x_'));
}

/** A real n3xd, within the limits of its unit, takes a volume from its creation to its deletion. */
async function tryDaemon(host: Host): Promise<void> {
  const ctl = n3xctl.bind(undefined, host);
  await host.must(['mkdir', POOL]);
  await host.answers();
  await ctl('cluster', 'init');
  await ctl('vm', 'create', 'db', '--memory', '64M', '--volume', 'name=data,size=16M,mount=/data,pool=blocks');
  await slowly('the volume is created', async () => {
    return (await host.ask<{ items: { state: string }[] }>('/v1/volumes')).items[0]?.state === 'attached';
  });
  console.log(await ctl('volume', 'pools'));
  console.log(await ctl('volume', 'snapshot', 'create', 'db-data', 'first'));
  console.log(await ctl('volume', 'grow', 'db-data', '32M'));
  console.log(await ctl('volume', 'snapshot', 'restore', 'db-data', 'first', '--as', 'old'));
  const sizes = `for image in ${POOL}/v*/volume.img; do e2fsck -fn $image >&2 && blockdev --getsize64 $image; done | sort`;
  assert.deepEqual((await host.must(['sh', '-c', sizes], LIMIT)).trim().split('\n'), ['16777216', '33554432']);
  await ctl('volume', 'snapshot', 'delete', 'db-data', 'first', '--yes');
  await ctl('volume', 'delete', 'old', '--yes');
  await ctl('vm', 'delete', 'db', '--yes');
  await noDeviceIsLeft(host);
  console.log(`${type}: n3xd passed`);
}

const blocks = await blockStorage(type === 'zfs' ? type : 'lvm-thin');
const files = {
  ...blocks.files,
  'etc/systemd/system/n3xd.service.d/later.conf': `[Unit]\nConditionPathExists=${POOL}\n[Service]\nTimeoutStartSec=20min\n`,
};
const configuration = `[[pools]]\nname = "blocks"\npath = "${POOL}"\nreserve = "16M"\ntype = "${type}"\n${keys}\n`;
const lab = await Lab.start({
  hosts: 1,
  kind: 'machine',
  spareDisks: [2048],
  configuration,
  files: { n1: files },
  say: console.log,
});
try {
  // No VM runs here.
  await lab.watch.stop();
  await blocks.install(lab.place);
  const host = lab.host('n1');
  await prepare(host, `${load}; ${make}; sync`);
  console.log(await prepare(host, version));
  const inner = parts.filter((part) => part !== 'power-cut' && part !== 'n3xd');
  if (parts.includes('power-cut')) inner.push('before-cut');
  if (inner.length > 0) await within(host, ...inner);
  if (parts.includes('power-cut')) {
    await host.crash();
    await host.boot();
    await prepare(host, load);
    await within(host, 'after-cut');
  }
  if (parts.includes('n3xd')) await tryDaemon(host);
} finally {
  await lab.destroy();
}
