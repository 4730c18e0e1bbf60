/** The verbs of devices and shared folders. */
import { nounOf } from '../../verbs/deferred.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const DEVICE = ['<device>', 'name of the device'] as const;

export const addDevice = nounOf(
  'device',
  'PCI passthrough, USB passthrough and shared folders for VMs',
  (noun, terminal) => {
    const add = verbsOf(noun, terminal);
    add({
      name: 'create',
      description: 'create a device from hardware or a folder of a host',
      examples: [
        'n3xctl device create zigbee --host n2 --usb 10c4:ea60',
        'n3xctl device create gpu --host n1 --pci 0000:01:00',
        'n3xctl device create films --host n1 --folder /srv/films --grant shop',
      ],
      notes:
        '"n3xctl host devices HOST" shows the hardware. Repeat this for another host, and VMs with the device can run there too.',
      load: async () => (await import('./verbs.ts')).create,
    })
      .argument(...DEVICE)
      .requiredOption('--host <host>', 'the host that has it')
      .option('--pci <address>', 'PCI passthrough: a device or one of its functions, with its whole IOMMU group')
      .option('--rom <path>', 'with --pci: a file on that host with an option ROM for the device')
      .option('--usb <id-or-port>', 'USB passthrough: a device as VENDOR:PRODUCT or as a port like 1-2')
      .option('--serial <serial>', 'which of several USB devices with that id')
      .option('--folder <folder>', 'a folder within shares.roots of the host')
      .addOption(repeated('--grant <project>', 'project whose VMs may use it (default: the current one)'))
      .option('--replace', 'change what the device is on that host')
      .option('--dry-run', 'only show what it would map');
    add({
      name: 'list',
      description: 'list the devices and their VMs',
      examples: ['n3xctl device list'],
      load: async () => (await import('./verbs.ts')).list,
    });
    add({
      name: 'show',
      description: 'show what a device is on each host, and who holds it',
      examples: ['n3xctl device show gpu'],
      load: async () => (await import('./verbs.ts')).show,
    }).argument(...DEVICE);
    add({
      name: 'set',
      description: 'change the projects that may use a device',
      examples: ['n3xctl device set gpu --grant shop --revoke default'],
      load: async () => (await import('./verbs.ts')).set,
    })
      .argument(...DEVICE)
      .addOption(repeated('--grant <project>', 'project whose VMs may use it'))
      .addOption(repeated('--revoke <project>', 'project that loses it'));
    add({
      name: 'delete',
      description: 'delete a device that no VM uses; the files of a folder stay',
      destructive: true,
      examples: ['n3xctl device delete gpu', 'n3xctl device delete gpu --host n2'],
      load: async () => (await import('./verbs.ts')).remove,
    })
      .argument(...DEVICE)
      .option('--host <host>', 'delete only its mapping on this host');
  },
);
