/** The runner of `web`, in the form of microvm.nix's lib/runners/cloud-hypervisor.nix, and a script that replaces Nix. */
import { copyFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Files, put } from '../../host-root.ts';
import { must } from '../../run-command.ts';
import { cloudHypervisor, MISSING } from './program.ts';

const IMAGE_MIB = 128;
const MEMORY_MIB = 192;
const PARAMETERS = 'console=ttyS0 reboot=t panic=-1 quiet mitigations=off cryptomgr.notests no_timer_check';

/** What nix/guest-facts.nix would say. */
const FACTS = {
  vcpu: 1,
  mem: MEMORY_MIB,
  disks: 2,
  path: [],
  vsockCid: null,
  addresses: [],
  places: {
    images: [
      {
        path: 'data.img',
        mountPoint: '/data',
        readOnly: false,
        size: IMAGE_MIB,
        fsType: 'ext4',
        label: null,
        format: 'raw',
      },
    ],
    shares: [{ path: 'files', mountPoint: '/share', readOnly: false }],
    others: [],
    overlay: null,
    script: [],
  },
};

/** `home` is where the host has these files. */
function filesIn(home: string): Files {
  return {
    nix: `#!/bin/sh
case $1 in flake) exec echo '{}' ;; eval) exec echo '${JSON.stringify(FACTS)}' ;; esac
while [ $# -gt 0 ]; do [ "$1" != --out-link ] || ln -sfn ${home}/runner "$2"; shift; done
`,
    'nix-store': '#!/bin/sh\n',
    'runner/bin/microvm-run': `#!/bin/bash
set -eou pipefail
rm -f 'web.sock'
if [ ! -e 'data.img' ]; then
  truncate -s ${IMAGE_MIB}M 'data.img'
  /usr/sbin/mkfs.ext4 -q 'data.img'
fi
runtime_args=

exec -a "microvm@web" ${home}/cloud-hypervisor --cpus 'boot=1' --watchdog --kernel ${home}/kernel --initramfs ${home}/initrd --cmdline '${PARAMETERS}' --seccomp true --memory 'shared=on,size=${MEMORY_MIB}M' --platform '' --console null --serial tty --disk 'direct=off,image_type=raw,path=data.img,readonly=off' --fs 'socket=web-virtiofs-files.sock,tag=files' --api-socket web.sock   \${runtime_args:-} "$@"
`,
    'runner/bin/microvm-shutdown': `#!/bin/bash
curl -s --unix-socket web.sock -X PUT http://localhost/api/v1/vm.power-button
tail -f /dev/null --pid $MAINPID
`,
    // virtiofsd ends with its client. Like microvm.nix's supervisord, this script stays, and does not start it again.
    'runner/bin/virtiofsd-run': `#!/bin/bash
PATH=$PATH:/usr/lib/qemu:/usr/libexec
mkdir -p files
rm -f web-virtiofs-files.sock
virtiofsd --socket-path=web-virtiofs-files.sock --socket-group=kvm -o "source=$(realpath files),cache=auto" &
until [ -S web-virtiofs-files.sock ]; do sleep 0.2; done
systemd-notify --ready
exec sleep infinity
`,
    'runner/share/microvm/hypervisor': 'cloud-hypervisor\n',
    'runner/share/microvm/virtiofs/files/socket': 'web-virtiofs-files.sock\n',
    'runner/share/microvm/virtiofs/files/source': 'files\n',
  };
}

/** Writes `nix` and all that it "builds" into a directory, which its host has as `home`. */
export async function writeRunner(directory: string, home: string): Promise<void> {
  const program = cloudHypervisor();
  if (program === undefined) throw new Error(MISSING);
  await mkdir(directory, { recursive: true });
  await copyFile(program, join(directory, 'cloud-hypervisor'));
  await must(['sh', join(import.meta.dirname, 'guest.sh'), directory]);
  await put(directory, filesIn(home));
  await must(['chmod', '-R', '755', directory]);
}
