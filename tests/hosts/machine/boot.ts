/** How a machine boots: QEMU starts the kernel, or firmware starts the boot loader on its disk. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { run } from '../run-command.ts';

/** Variables of a firmware that has never booted, from Debian's package `ovmf`. */
export const NEW_VARIABLES = '/usr/share/OVMF/OVMF_VARS_4M.fd';
const INITRD = fileURLToPath(new URL('initrd.sh', import.meta.url));

/** Puts the kernel and its initrd into the lab's directory. */
export async function makeKernel(directory: string): Promise<void> {
  const { code, stderr } = await run(['sh', INITRD, directory]);
  if (code !== 0) throw new Error(`no kernel for machines: ${stderr.trim()}`);
}

/** QEMU's arguments for a machine that boots from its disk. `variables` is the file with the variables of its firmware. */
export function bootFirmware(variables: string): string[] {
  const flash = 'if=pflash,format=raw';
  return [
    ...['-drive', `${flash},unit=0,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd`],
    ...['-drive', `${flash},unit=1,file=${variables}`],
  ];
}

/** QEMU's arguments for the lab's kernel, without a boot loader. */
export function bootKernel(directory: string): string[] {
  // On a busy computer Linux would give up the TSC, and each look at the clock would go through an emulated device.
  const parameters =
    'console=ttyS0 loglevel=4 mitigations=off tsc=reliable cryptomgr.notests norandmaps net.ifnames=0 systemd.show_status=error panic=10 nr_cpus=1';
  // With room for only one processor, QEMU leaves out the guest's memory barriers. The guest can then miss an answer of
  // virtiofsd, after which no program starts any more.
  const processors = ['-smp', '1,maxcpus=2'];
  const files = ['-kernel', join(directory, 'kernel'), '-initrd', join(directory, 'initrd')];
  return [...processors, ...files, '-append', parameters];
}
