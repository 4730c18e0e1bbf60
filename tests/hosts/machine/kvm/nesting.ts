/** KVM in a machine. QEMU emulates AMD's virtualization, so this needs no KVM on the computer that runs the lab. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Files, PACKAGE, unitFiles } from '../../host-root.ts';

/** The processor of a machine with KVM, unless another is named. Linux offers KVM on it only if its vendor is AMD. */
export const KVM_CPU = 'EPYC';
/** Where a machine has `qemu.sh`. n3xd finds it before Debian's QEMU. */
export const NESTED_QEMU = '/run/current-system/sw/bin/qemu-system-x86_64';

/** Loads the modules, as a real host does when it boots. udev gives the devices to the group `kvm`. */
export const KVM_FILES: Files = unitFiles({
  'lab-kvm.service': `[Unit]
Description=KVM
After=systemd-udevd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/modprobe kvm halt_poll_ns=0
ExecStart=/usr/sbin/modprobe --all kvm-amd vhost_vsock vhost_net tun
ExecStart=/usr/bin/install -D ${PACKAGE}/lib/n3x/tests/hosts/machine/kvm/qemu.sh ${NESTED_QEMU}
ExecStart=/usr/bin/udevadm settle
`,
  'n3xd.service.d/kvm.conf': '[Unit]\nRequires=lab-kvm.service\nAfter=lab-kvm.service\n',
  // The tiny guest's own test of KVM has only 3 s.
  'microvm@.service.d/kvm.conf': '[Service]\nEnvironment=N3X_KVM=yes\n',
});

/** Gives each machine KVM on its processor, a value of QEMU's `-cpu`. The last one counts for all further machines. */
export async function setProcessors(
  directory: string,
  names: readonly string[],
  cpus: readonly string[],
): Promise<void> {
  for (const [at, name] of names.entries()) {
    const cpu = cpus[at] ?? cpus.at(-1);
    if (cpu !== undefined) await writeFile(join(directory, `${name}.cpu`), `${cpu}\n`);
  }
}
