/** The form that accepts a machine that has booted from the network and waits to be installed as a host. */
import type { Discovered } from '@n3x/core/api/netboot-routes';
import { diskText } from '@n3x/core/model/host/hardware-text';
import { NAME } from './common-fields.ts';
import { commandLine, type Form, type Option, step } from './form.ts';

/**
 * `host accept`. It supports only disk layouts with a single disk, named `main`. No disk is chosen for wiping at first.
 */
export function acceptMachine({ code, disks }: Discovered): Form {
  const options = disks.flatMap((disk): Option[] => (disk.serial ? [[disk.serial, diskText(disk)]] : []));
  return {
    title: `Accept ${code}`,
    submit: 'Install',
    intro:
      'Compare this code with the screen of the machine. Layouts with several disks, and keys for it, need n3xctl.',
    fields: () => [
      NAME,
      { name: 'class', label: 'Class', hint: 'Its configuration in the flake, unless one has its name.' },
      { name: 'flake', label: 'Flake', hint: 'Default: the flake of the last discovery.' },
      { name: 'serial', label: 'Disk to wipe', options: [['', 'none: it has the layout already'], ...options] },
    ],
    steps: ({ name = 'NAME', class: className, flake, serial }) => [
      step(
        commandLine('host accept', [code], { name, class: className, flake, wipe: serial && `main=${serial}` }),
        'acceptMachine',
        () => ({
          params: { name },
          body: {
            machine: code,
            role: 'agent' as const,
            files: {},
            class: className,
            flake,
            wipe: serial ? { main: serial } : {},
          },
        }),
        () => ({
          effects: [`${code} is installed as ${name}.`],
          warnings: serial ? [`All data on the disk ${serial} is lost.`] : [],
        }),
      ),
    ],
  };
}
