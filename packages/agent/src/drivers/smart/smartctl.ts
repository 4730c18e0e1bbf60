/** Finds the disks that may have SMART, and runs smartctl on one without waking it. */
import { join } from 'node:path';
import { hasCapabilities } from '../../base/capabilities.ts';
import { readFile, realpath } from '../../base/disk.ts';
import { type Exec, type RunResult, toolEnvironment } from '../../base/exec.ts';
import { exists, namesIn } from '../../base/files.ts';
import { cleanHardwareText } from '../host/disks.ts';
import { EXIT, type Report, reportOf } from './report.ts';

/** Time limit in ms for one run. */
export const SMARTCTL_TIMEOUT_MS = 60_000;
/** SATA, SAS and USB disks, and namespaces of NVMe. Disks of virtio, SD cards and eMMC have no SMART. */
const SMART_DISK_NAME = /^(sd[a-z]+|nvme\d+n\d+)$/;
const DISKS_MAX = 256;

/** A disk, as the kernel knows it. Reading this does not touch the disk. */
export interface Disk {
  readonly name: string;
  /** Its world-wide id, or else its name. */
  readonly key: string;
  /** Whether its size is 0: an empty card reader, or a disk that has died. */
  readonly isEmpty: boolean;
  readonly isAta: boolean;
  readonly isUsb: boolean;
  /** Whether the kernel has powered it down. Opening it would power it up. */
  readonly isSuspended: boolean;
  /** The counts of its reads and writes, which show whether it is in use. Undefined unless it is a rotating disk. */
  readonly activity: string | undefined;
}

/** The disks whose devices n3xd can see. `root` is the directory with `sys` and `dev`. */
export async function listDisks(root: string): Promise<Disk[]> {
  const disks: Disk[] = [];
  const names = (await namesIn(join(root, 'sys/block'))).filter((name) => SMART_DISK_NAME.test(name));
  for (const name of names.slice(0, DISKS_MAX)) {
    const sysfsPath = join(root, 'sys/block', name);
    // Each kind of disk lacks some of these files, or fails to read them.
    const read = async (file: string) => (await readFile(join(sysfsPath, file), 'utf8').catch(() => '')).trim();
    // In a container, sysfs lists the machine's disks although their devices are missing.
    if (!(await exists(join(root, 'dev', name)))) continue;
    const [reads, , , , writes] = (await read('stat')).split(/\s+/);
    disks.push({
      name,
      key: (await read('wwid')) || (await read('device/wwid')) || name,
      isEmpty: Number(await read('size')) === 0,
      isAta: (await read('device/vendor')) === 'ATA',
      isUsb: /\/usb\d+\//.test(await realpath(sysfsPath).catch(() => '')),
      isSuspended: name.startsWith('sd') && (await read('device/power/runtime_status')).startsWith('suspend'),
      activity: (await read('queue/rotational')) === '1' ? `${reads} ${writes}` : undefined,
    });
  }
  return disks;
}

/** The path of smartctl. Undefined if the host lacks it. */
export async function findSmartctl(root: string): Promise<string | undefined> {
  for (const directory of (toolEnvironment()['PATH'] ?? '').split(':')) {
    if (directory !== '' && (await exists(join(root, directory, 'smartctl')))) return join(directory, 'smartctl');
  }
  return undefined;
}

/** Whether smartctl must run in a separate systemd unit, because the service of n3xd lacks the capabilities for it. */
export async function needsUnit(root: string): Promise<boolean> {
  if (!(await exists(join(root, 'run/systemd/system')))) return false;
  const status = await readFile(join(root, 'proc/self/status'), 'utf8');
  return /^Uid:\s+0\s/m.test(status) && !(await hasCapabilities(['CAP_SYS_RAWIO', 'CAP_SYS_ADMIN'], root));
}

/** Wraps a command in a systemd unit that has the capabilities for smartctl, and may read only this device. */
function inUnit(command: readonly string[], device: string): Parameters<Exec>[0] {
  const settings = [
    `TimeoutStartSec=${SMARTCTL_TIMEOUT_MS / 1000}`,
    'CapabilityBoundingSet=CAP_SYS_RAWIO CAP_SYS_ADMIN',
    'NoNewPrivileges=yes',
    `DeviceAllow=${device} r`,
    'LogLevelMax=notice',
  ];
  return [
    'systemd-run',
    '--quiet',
    '--collect',
    '--no-ask-password',
    '--wait',
    '--pipe',
    '--service-type=oneshot',
    '--description=n3x: health of a disk',
    ...settings.map((setting) => `--property=${setting}`),
    // The exit code is in the output, and must not count as a failed unit. systemd would replace a single dollar sign.
    ...['/bin/sh', '-c', '"$$@" || true', 'sh', ...command],
  ];
}

function failureReason({ stderr, spawnError, code }: RunResult): string {
  return cleanHardwareText(
    spawnError ?? (stderr.split('\n')[0] || `smartctl has ended with code ${code}, and no report`),
  );
}

/** How smartctl is run. */
export interface Smartctl {
  readonly exec: Exec;
  readonly program: string;
  /** Whether it runs in its own systemd unit; see {@link needsUnit}. */
  readonly hasUnit: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** Asks a disk. Never rejects, but a program that waits for a dead disk may never end. */
export async function askDisk({ exec, program, hasUnit, signal }: Smartctl, disk: Disk): Promise<Report> {
  if (disk.isEmpty) return { type: 'unreadable', reason: 'its size is 0' };
  if (disk.isSuspended) return { type: 'asleep' };
  const device = `/dev/${disk.name}`;
  // Without the second code, smartctl would query a disk that cannot say whether it sleeps. That is harmless unless it
  // is a rotating disk.
  const codes = disk.activity === undefined ? [EXIT.asleep] : [EXIT.asleep, EXIT.sleepUnknown];
  const command = [
    program,
    ...['--json=c', '--info', '--health', '--attributes', '--log=selftest', `--nocheck=standby,${codes.join(',')}`],
    // Name the device type, because detecting it may wake the disk.
    ...(disk.isAta && !disk.isUsb ? ['--device=sat'] : []),
    device,
  ] as const;
  const options = { timeoutMs: SMARTCTL_TIMEOUT_MS, env: toolEnvironment(), ...(signal && { signal }) };
  const result = await exec(hasUnit ? inUnit(command, device) : command, options);
  return reportOf(result.stdout, disk.isUsb) ?? { type: 'unreadable', reason: failureReason(result) };
}
