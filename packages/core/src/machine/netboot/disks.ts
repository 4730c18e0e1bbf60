/**
 * Decides which disks an install may touch. `apply` checks this when a machine is accepted, and the installer checks
 * again just before it writes. The partitioning tool, disko, checks nothing: it finds partitions by their labels, and
 * destroys the whole pool of a disk that it wipes.
 *
 * The `layout` names the disks and partitions of the host's configuration. `wipe` gives the serial number that the user
 * has chosen for each of these disks.
 */

import { ERROR_CODES, type ErrorBody } from '../../base/errors.ts';
import type { BareDisk, BareMachine } from '../../model/host/hardware.ts';
import { disksText, diskText } from '../../model/host/hardware-text.ts';
import type { Install } from '../../model/netboot/install.ts';
import { roughSizeMib } from '../../model/quantity.ts';

/** The minimum size of a disk in MiB. No host fits on less, and the install would fail only after the wipe. */
const SMALLEST_MIB = 4_096;

type DiskRequest = Pick<Install, 'layout' | 'wipe'>;

/** The machine's disks by their names in the layout, or why there is no install. */
export type DiskChoice = { readonly disks: ReadonlyMap<string, BareDisk> } | { readonly error: ErrorBody };

const invalid = (message: string): DiskChoice => ({ error: { code: ERROR_CODES.invalid, message } });
const refused = (message: string): DiskChoice => ({ error: { code: ERROR_CODES.refused, message } });

function advice(machine: BareMachine, { layout }: DiskRequest): string {
  const flags = Object.keys(layout.disks).map((name) => `--wipe ${name}=SERIAL`);
  return `write ${flags.join(' ')}. The machine has ${disksText(machine)}`;
}

/** Matches the layout's disks to the machine's by the serial numbers that the user has chosen to wipe. */
function bySerial(machine: BareMachine, asked: DiskRequest): DiskChoice {
  const disks = new Map<string, BareDisk>();
  const wrong = (what: string) => invalid(`${what}: ${advice(machine, asked)}`);
  for (const [name, serial] of Object.entries(asked.wipe)) {
    if (!Object.hasOwn(asked.layout.disks, name)) return wrong(`the layout has no disk "${name}"`);
    if (serial.startsWith('/dev/')) return wrong(`${serial} may be another disk after each boot`);
    const [disk, twin] = machine.disks.filter((one) => one.serial === serial);
    if (disk === undefined) return wrong(`no disk has the serial number ${serial}`);
    if (twin !== undefined)
      return invalid(`two disks have the serial number ${serial}: unplug one. The machine has ${disksText(machine)}`);
    if (disk.sizeMib < SMALLEST_MIB) return wrong(`the disk ${serial} has less than ${roughSizeMib(SMALLEST_MIB)}`);
    if ([...disks.values()].includes(disk)) return wrong(`the disk ${serial} is named twice`);
    disks.set(name, disk);
  }
  const missing = Object.keys(asked.layout.disks).find((name) => !disks.has(name));
  return missing === undefined ? { disks } : wrong(`the layout also needs a disk "${missing}"`);
}

/** Matches the layout's disks to the machine's by their partition labels, for an install that wipes nothing. */
function byLabel(machine: BareMachine, asked: DiskRequest): DiskChoice {
  const disks = new Map<string, BareDisk>();
  for (const [name, labels] of Object.entries(asked.layout.disks)) {
    const disk = machine.disks.find((one) => labels.length > 0 && labels.every((label) => one.labels.includes(label)));
    if (disk === undefined)
      return refused(`no disk has the layout yet, so there is nothing to mount: ${advice(machine, asked)}`);
    disks.set(name, disk);
  }
  return { disks };
}

/** Whether an install wipes its disks. */
export function wipes({ wipe }: Pick<Install, 'wipe'>): boolean {
  return Object.keys(wipe).length > 0;
}

/** Finds the disks of an install, and makes sure that disko can reach no others. */
export function chooseDisks(machine: BareMachine, asked: DiskRequest): DiskChoice {
  const choice = wipes(asked) ? bySerial(machine, asked) : byLabel(machine, asked);
  if ('error' in choice) return choice;
  const chosen = [...choice.disks.values()];
  const mounted = chosen.find(({ isMounted }) => isMounted);
  if (mounted !== undefined)
    return refused(`the disk ${diskText(mounted)} is mounted, so the installer may run from it: name another one`);
  const labels = Object.values(asked.layout.disks).flat();
  const pools = [...asked.layout.pools, ...chosen.flatMap((one) => one.pools)];
  for (const other of machine.disks.filter((one) => !chosen.includes(one))) {
    const label = other.labels.find((one) => labels.includes(one));
    const pool = other.pools.find((one) => pools.includes(one));
    if (label === undefined && pool === undefined) continue;
    const what = label === undefined ? `belongs to the pool ${pool}` : `has a partition ${label}`;
    return refused(
      `the disk ${diskText(other)} ${what} too, so the install could damage it: unplug it${label === undefined ? ' first' : ', and leave it out while it has that label'}`,
    );
  }
  return choice;
}
