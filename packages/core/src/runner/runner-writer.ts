/**
 * Writes the runner of an image-based VM, in microvm.nix's layout (its doc/src/conventions.md). The runner is the same
 * on every host, and has no secret. The paths of the host's programs come from a file that n3xd writes before each
 * start.
 */
import { assert } from '../base/assert.ts';
import { devicesComment } from '../guest/devices.ts';
import { interfaceFiles, openMacvtaps, portsOf } from '../guest/interfaces.ts';
import { usedDevices } from '../model/device/device-uses.ts';
import { START_ARGUMENTS } from '../model/move/live.ts';
import { CDROMS, EFI_VOLUME, machineVolumes, TPM_VOLUME } from '../model/vm/boot-limits.ts';
import { FIRST_HARDWARE } from '../model/vm/hardware-revision.ts';
import {
  CONTROL_SOCKET,
  cdromNames,
  type Machine,
  qemuOptions,
  TPM_SOCKET,
  tapQueues,
  vsockDevice,
} from './qemu-arguments.ts';

/** The file with {@link HostPrograms}, in the VM's state directory. Scripts that run as root never read it. */
export const PROGRAMS_FILE = 'programs.env';

/** What a runner gets from its host. A path that the VM does not need is empty. */
export interface HostPrograms {
  readonly qemu: string;
  readonly swtpm: string;
  readonly firmware: string;
  /** The UEFI variables of a new machine. */
  readonly variables: string;
  readonly accelerator: 'kvm' | 'tcg';
}

const PATH = '/run/current-system/sw/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Interfaces of Hyper-V that need nothing of the host's processor (QEMU's "Hyper-V Enlightenments"). */
const HYPER_V = ',hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-time,hv-vpindex,hv-synic,hv-stimer';

/** The text of {@link PROGRAMS_FILE}. */
export function programsText(programs: HostPrograms): string {
  return Object.entries(programs)
    .map(([name, value]) => `${name}='${value.replaceAll("'", "'\\''")}'\n`)
    .join('');
}

/**
 * Shell code that fills a blank EFI volume with the initial UEFI variables. It writes the first block last, so that a
 * start after a power cut finds all of the variables or none.
 */
const INIT_EFI_VARIABLES = `first=$(od -An -v -tx1 -N64 ${EFI_VOLUME.name}.img)
case $first in *[1-9a-f]*) ;; *)
  dd if="$variables" of=${EFI_VOLUME.name}.img bs=4096 skip=1 seek=1 conv=notrunc,fsync status=none
  dd if="$variables" of=${EFI_VOLUME.name}.img bs=4096 count=1 conv=notrunc,fsync status=none ;;
esac
`;

/**
 * Returns a shell line that rewrites an EFI or TPM volume in place, so that it has its own blocks instead of holes or
 * shared ones. Flash and swtpm do not wait for free space in a full pool. After the first hardware revision, mirrors
 * are skipped: they do not need this, and the receiver of a live migration must not write to them.
 */
function allocateBlocks(
  { hardware }: Machine,
  { name, sizeMib }: { readonly name: string; readonly sizeMib: number },
): string {
  const rewrite = `dd if=${name}.img of=${name}.img bs=1M count=${sizeMib} conv=notrunc,fsync status=none`;
  if (hardware === FIRST_HARDWARE) return `${rewrite}\n`;
  return `case $(readlink ${name}.img) in /dev/drbd* | /dev/rbd*) ;; *) ${rewrite} ;; esac\n`;
}

/**
 * Shell code that starts swtpm and waits for its socket. swtpm stays in the VM's process group, so the fencing watchdog
 * covers it. It ends with QEMU, even if QEMU never connects. The state's path is resolved first, because newer versions
 * of swtpm follow no symbolic link.
 */
const START_TPM = `rm -f ${TPM_SOCKET}
state=$(readlink -e ${TPM_VOLUME.name}.img)
setpriv --pdeathsig KILL "$swtpm" socket --tpm2 --tpmstate "backend-uri=file://$state" \\
  --ctrl type=unixio,path=${TPM_SOCKET},mode=0600 </dev/null &
tries=0
until socat -u /dev/null UNIX-CONNECT:${TPM_SOCKET} 2>/dev/null; do
  tries=$((tries + 1))
  [ $tries -le 600 ] && kill -0 $! 2>/dev/null || { echo 'n3x: swtpm has not started' >&2; exit 1; }
  sleep 0.05
done
`;

/**
 * Makes KVM discard lost ticks of the PIT timer. Windows keeps its time by other clocks, so late ticks only cost work.
 */
const DROP_LOST_TICKS = '[ "$accelerator" != kvm ] || set -- "$@" -global kvm-pit.lost_tick_policy=discard\n';

/**
 * The script that presses the guest's power button. A guest that reboots does so inside QEMU, and uses up no restart.
 */
const SHUTDOWN = `#!/bin/sh
PATH=$PATH:${PATH}
{ echo '{"execute":"qmp_capabilities"}{"execute":"system_powerdown"}'; sleep 1; } | socat - UNIX-CONNECT:${CONTROL_SOCKET} >/dev/null
`;

/** Puts an argument into double quotes, in which the shell still expands variables. */
function quoted(value: string): string {
  assert(!/["`\\\n(]/.test(value), `a plain argument, not ${value}`);
  return `"${value}"`;
}

/** The files of a runner, by their paths. Those in `bin` are programs. */
export function writeRunner(machine: Machine): Record<string, string> {
  const { boot, source, allocation } = machine;
  const ports = portsOf(machine, 1);
  const hasVsock = boot.os === 'linux' && !source.interfaces.some(({ type }) => type === 'user');
  // Shell lines that set a variable for each CD-ROM drive to the options of its image, or to nothing.
  const cdromLines = Array.from({ length: CDROMS }, (_, at) => cdromNames(at)).map(
    ({ id, link }) => `if [ -L ${link} ]; then ${id}=,format=raw,file=${link}; else ${id}=; fi\n`,
  );
  const options = qemuOptions(machine, ports).map(
    ([flag, value]) => ` \\\n  ${flag}${value ? ` ${quoted(value)}` : ''}`,
  );
  const runScript = [
    `#!/bin/sh\nset -eu\nPATH=\${PATH:+$PATH:}${PATH}\n. ./${PROGRAMS_FILE}\n`,
    `if [ "$accelerator" = kvm ]; then cpu=host${boot.os === 'windows' ? HYPER_V : ''}; else cpu=max; fi\n`,
    'set -- -accel "$accelerator" -cpu "$cpu"\n',
    hasVsock ? `[ ! -w /dev/vhost-vsock ] || set -- "$@" -device ${vsockDevice(machine)}\n` : '',
    boot.os === 'windows' && machine.hardware !== FIRST_HARDWARE ? DROP_LOST_TICKS : '',
    ...cdromLines,
    usedDevices(machine.spec).length === 0 ? '' : devicesComment(machine.spec),
    ...machineVolumes(boot).map((volume) => allocateBlocks(machine, volume)),
    boot.firmware === 'bios' ? '' : INIT_EFI_VARIABLES,
    boot.tpm ? START_TPM : '',
    openMacvtaps(ports),
    `exec "$qemu" "$@"${options.join('')} \\\n  $(cat ${START_ARGUMENTS} 2>/dev/null)\n`,
  ];
  return {
    'bin/microvm-run': runScript.join(''),
    'bin/microvm-shutdown': SHUTDOWN,
    'share/microvm/hypervisor': 'qemu\n',
    ...(hasVsock && { 'share/microvm/vsock-cid': `${allocation.cid}\n` }),
    ...interfaceFiles(ports, machine, tapQueues(machine), { shell: '/bin/sh', path: PATH }),
  };
}
