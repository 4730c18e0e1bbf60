/** Formats a host's hardware for display. n3xctl and the web UI use this, so it loads no schemas. */

import { roughSizeMib } from '../quantity.ts';
import type { HostHardware } from './hardware.ts';

/**
 * Returns the name of the module in `nix/hardware` that suits a machine. It is only a suggestion, which n3x never
 * applies.
 */
export function suggestedProfile({ model, cpu }: Pick<HostHardware, 'model' | 'cpu'>): string {
  if (/\bOrin Nano\b/.test(model)) return 'jetson-orin-nano';
  // The N100 profile also suits the other processors of the same design.
  return /^Intel.*\bN(?:95|97|100|150|200|250|300|305|350|355)\b/.test(cpu) ? 'intel-n100' : 'generic';
}

/** Formats a disk as its serial number, with its size and model in brackets. */
export function diskText({ serial, model, sizeMib, uuid }: HostHardware['disks'][number]): string {
  const details = [roughSizeMib(sizeMib), model, uuid && 'formatted'].filter(Boolean);
  return `${serial || 'no serial number'} (${details.join(', ')})`;
}

/** All disks in one line. */
export function disksText({ disks }: Pick<HostHardware, 'disks'>): string {
  return disks.map(diskText).join(', ') || 'no disks';
}

/** The lines about the hardware of a host. */
export function hardwareFields(hardware: HostHardware | undefined): (readonly [string, string])[] {
  if (hardware === undefined) return [];
  const { model, cpu, firmware, secureBoot, watchdog, macs } = hardware;
  return [
    ['Model', [model, cpu].filter(Boolean).join(', ')],
    ['Firmware', `${firmware}${secureBoot ? ', with Secure Boot' : ''}`],
    ['Watchdog', watchdog || 'none'],
    ['MACs', macs.join(', ')],
    ['Disks', disksText(hardware)],
    ['Profile', `${suggestedProfile(hardware)} is suggested`],
  ];
}
