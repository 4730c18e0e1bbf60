/** n3xd's driver and its resetter on a real softdog, in a small machine without n3xd: what resets it, and how soon. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RESET_ALLOWANCE_MS, RESET_SECONDS } from '@n3x/core/model/host/kernel-watchdog';
import { build } from 'esbuild';
import t from 'tap';
import { run } from '../../run-command.ts';

const SLOW_MS = 400_000;
/** Makes `kernel` and `initrd` in the directory `$1`, from Node at `$2` and the scripts in `$3`. */
const PACK = `cd "$1/root"; mkdir -p bin dev proc sys run/vms/web
kernel=$(ls /boot/vmlinuz-* | tail -1); cp "$kernel" ../kernel
for name in watchdog softdog; do cp "$(modinfo -n -k "\${kernel#/boot/vmlinuz-}" $name)" .; done
cp "$3"/*.pl "$3"/*.sh .
for program in "$2" /usr/bin/perl /usr/bin/busybox; do
  cp "$program" bin
  for library in $(ldd "$program" | grep -o '/[^ ]*'); do cp --parents "$library" .; done
done
printf '%s\\n' '#!/bin/busybox sh' '/bin/busybox --install -s /bin' 'mount -t proc p /proc; mount -t sysfs s /sys; mount -t devtmpfs d /dev' \\
  'PATH=/bin node /guest.mjs $signal' >init
chmod +x init; find . | cpio --quiet -o -H newc >../initrd`;

t.setTimeout(3 * SLOW_MS);
const directory = await mkdtemp(join(tmpdir(), 'n3x-softdog-'));
t.teardown(() => rm(directory, { recursive: true, force: true }));
await build({
  entryPoints: [join(import.meta.dirname, 'softdog-guest.ts')],
  outfile: join(directory, 'root', 'guest.mjs'),
  bundle: true,
  format: 'esm',
  platform: 'node',
});
const scripts = join(import.meta.dirname, '../../../../packages/agent/src/drivers/fence');
const packed = await run(['sh', '-ec', PACK, 'pack', directory, process.execPath, scripts], { timeoutMs: SLOW_MS });
if (packed.code !== 0) throw new Error(`no machine: ${packed.stderr}`);

for (const signal of ['SIGSTOP', 'SIGKILL']) {
  await t.test(`the kernel resets a machine in time, but only after ${signal} for its resetter`, async (t) => {
    const parameters = `console=ttyS0 loglevel=4 printk.devkmsg=on tsc=reliable panic=-1 n3x.softdog-test signal=${signal}`;
    const files = ['-kernel', join(directory, 'kernel'), '-initrd', join(directory, 'initrd'), '-append', parameters];
    const machine = ['-cpu', 'max', '-m', '768M', '-nodefaults', '-display', 'none', '-serial', 'stdio', '-no-reboot'];
    const { stdout, stderr } = await run(['qemu-system-x86_64', ...machine, ...files], { timeoutMs: SLOW_MS });
    t.comment(stdout + stderr);
    t.match(stdout, /found without the module: .*needs the kernel module softdog/);
    t.match(stdout, /found while it is taken: .*another program has/);
    t.match(stdout, /found when it is free: undefined active/);
    t.match(stdout, /found on a single host: inactive/);
    t.match(stdout, /found after a lease: T inactive/, 'a VM that nothing kills is stopped, and the machine stays up');
    const atMs = (line: string) => 1000 * Number(new RegExp(`\\[ *([\\d.]+)\\] ${line}`).exec(stdout)?.[1]);
    const lateMs = Math.round(atMs('softdog: Initiating system reboot') - atMs('found the deadline'));
    // The line about the deadline is itself a little late.
    t.ok(lateMs > RESET_ALLOWANCE_MS - 500 && lateMs < RESET_SECONDS * 1000, `reset ${lateMs} ms after the deadline`);
  });
}
