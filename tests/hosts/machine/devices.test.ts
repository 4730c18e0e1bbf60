/** Runs `devices/trial.ts` in a small machine with an emulated IOMMU and USB. It has no systemd and no network. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Qmp } from '@n3x/agent/drivers/qmp/qmp';
import { build } from 'esbuild';
import t from 'tap';
import { withOutsideNetwork } from '../../../scripts/reporting/network.ts';
import { must } from '../run-command.ts';

const LIMIT_MS = 1_800_000;
t.setTimeout(2 * LIMIT_MS);
const home = await mkdtemp(join(tmpdir(), 'n3x-devices-'));
const cwd = join(home, 'trial');
const sources = join(import.meta.dirname, 'devices');
// One file loads much faster there than many sources.
await build({
  entryPoints: [join(sources, 'trial.ts')],
  outfile: join(cwd, 'trial.mjs'),
  bundle: true,
  platform: 'node',
  format: 'esm',
});
await must(withOutsideNetwork(['sh', join(sources, 'make.sh'), cwd, process.execPath]), { timeoutMs: LIMIT_MS });

const MACHINE = `-M q35,sata=off -accel tcg,tb-size=512 -cpu Nehalem -m 1G -nodefaults -no-reboot -display none -serial stdio
  -qmp unix:qmp.sock,server=on,wait=off -kernel vmlinux -initrd host.cpio -device intel-iommu,intremap=on,caching-mode=on
  -virtfs local,path=/usr,mount_tag=usr,security_model=none,readonly=on
  -virtfs local,path=.,mount_tag=trial,security_model=none,readonly=on
  -drive id=disk,if=none,format=raw,file=disk -device virtio-blk-pci,drive=disk,addr=4 -device e1000,addr=5,romfile=
  -device e1000,addr=6.0,multifunction=on,romfile= -device ahci,id=sata,addr=6.1 -device ide-cd,bus=sata.0,model=TRIAL
  -device qemu-xhci,addr=7
  -drive id=stick1,if=none,format=raw,file=stick -blockdev null-co,node-name=stick2,read-zeroes=on
  -device usb-storage,id=stick1,drive=stick1,serial=TRIAL,port=1`;
const line =
  'console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests norandmaps intel_iommu=on n3x.device-trial';

await t.test('in a machine', { timeout: 2 * LIMIT_MS }, async (t) => {
  t.teardown(() => rm(home, { recursive: true }));
  const machine = spawn('qemu-system-x86_64', [...MACHINE.split(/\s+/), '-append', line], {
    cwd,
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: LIMIT_MS,
  });
  const ended = once(machine, 'exit');
  let steps = 0;
  try {
    for await (const text of createInterface({ input: machine.stdout })) {
      const step = /passed: (.*)/.exec(text)?.[1];
      if (step === undefined) process.stderr.write(`${text}\n`);
      else t.pass(`${++steps}: ${step}`);
      const command = /please: (.*)/.exec(text)?.[1];
      if (command === undefined) continue;
      const monitor = await Qmp.open({ path: join(cwd, 'qmp.sock'), pid: process.pid });
      t.equal(await monitor.runMonitorLine(command), '');
      monitor.close();
    }
  } finally {
    machine.kill();
    await ended;
  }
  t.equal(steps, 8, 'the trial has reached its end');
});
