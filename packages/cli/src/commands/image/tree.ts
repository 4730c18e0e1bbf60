/** The verbs of images. */

import { Option } from 'commander';
import { nounOf } from '../../verbs/deferred.ts';
import { verbsOf } from '../../verbs/verb.ts';
import { NO_QUIESCE, QUIESCE } from '../volume/snapshot-tree.ts';

const IMAGE = ['<image>', 'name of the image'] as const;

export const addImages = nounOf('image', 'keep disk images and ISOs for VMs', (noun, terminal) => {
  const add = verbsOf(noun, terminal);
  add({
    name: 'create',
    description: 'add an image from a URL, a file, the catalogue or the disk of a VM',
    work: { until: 'a host has the image', waits: true },
    examples: [
      'n3xctl image create haos https://example.org/haos.qcow2.xz',
      'n3xctl image create debian/13',
      'n3xctl image create mine - < disk.vmdk',
      'n3xctl image create base --from-vm web',
    ],
    notes: 'It takes raw, qcow2, VMDK, OVA and ISO, also packed with xz, gz, zst or bz2.',
    load: async () => (await import('./verbs.ts')).create,
  })
    .argument('<name>', 'name of the image, or an entry of the catalogue')
    .argument('[source]', 'URL, file, - for standard input, or an entry of the catalogue')
    .addOption(
      new Option('--from-vm <vm>', 'make a template from the disk of this VM').conflicts(['sha256', 'raw', 'arch']),
    )
    .option('--volume <name>', 'with --from-vm: another disk than its first')
    .option('--snapshot <snapshot>', 'with --from-vm: take the data from this snapshot (default: the present data)')
    .addOption(new Option(QUIESCE[0], `with --from-vm: ${QUIESCE[1]}`).conflicts('snapshot'))
    .option(NO_QUIESCE[0], `with --from-vm: ${NO_QUIESCE[1]}`)
    .option('--sha256 <digest>', 'refuse a source with another digest')
    .addOption(
      new Option('--arch <arch>', 'architecture of the system in it').choices(['x86_64', 'amd64', 'aarch64', 'arm64']),
    )
    .option('--raw', 'take the source as a raw disk, whatever it looks like')
    .option('--host <host>', 'host that gets it first')
    .option('--pool <pool>', 'pool on that host');
  add({
    name: 'list',
    description: 'list the images of a project, or the catalogue',
    examples: ['n3xctl image list', 'n3xctl image list -A -o wide'],
    load: async () => (await import('./verbs.ts')).list,
  })
    .option('-A, --all-projects', 'list the images of all projects')
    .option('--catalogue', 'list the images that need no URL');
  add({
    name: 'show',
    description: 'show an image with its digest and its hosts',
    examples: ['n3xctl image show haos'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...IMAGE);
  add({
    name: 'delete',
    description: 'delete an image; volumes that were made from it stay',
    destructive: true,
    examples: ['n3xctl image delete haos'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...IMAGE);
});
