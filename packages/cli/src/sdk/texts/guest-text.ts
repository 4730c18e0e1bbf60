/** Summarises a VM that is defined by flags: its resources, which files it keeps, and how to log in. */

import type { VmView } from '@n3x/core/api/schemas';
import type { NoteCode } from '@n3x/core/model/note';
import { keysText } from '@n3x/core/model/user/ssh-key';
import { isMachineVolume } from '@n3x/core/model/vm/boot-limits';
import { isImported } from './machine-text.ts';
import { formatMemory } from './memory.ts';
import { printable } from './printable.ts';

type InlineSource = Extract<VmView['spec']['source'], { kind: 'inline' }>;

function networkText({ interfaces }: InlineSource): string {
  if (interfaces.length === 0) return 'no network';
  const texts = interfaces.map((one) =>
    'network' in one && one.network ? `network ${one.network}` : `${one.type} network`,
  );
  return [...new Set(texts)].join(' and ');
}

/** Lists the volumes with their sizes, so that a user who wrote `data:20` for 20G notices the mistake. */
function volumesText({ volumes }: InlineSource): string {
  return volumes
    .filter((one) => !isMachineVolume(one))
    .map(({ name, sizeMib }) => `, volume ${name} of ${formatMemory(sizeMib)}`)
    .join('');
}

/**
 * Whether all files of a guest survive a stop. An image-based VM needs a disk for that. A NixOS guest needs a volume at
 * `/`, because its root file system is otherwise in memory.
 */
export function keepsAllFiles({ volumes, boot }: InlineSource): boolean {
  if (boot !== undefined) return !volumes.every(isMachineVolume);
  return volumes.some(({ mountPoint }) => mountPoint === '/');
}

/**
 * Describes which files of a guest survive a stop. `noteCodes` come from the same API answer as the VM, so that the
 * text does not contradict a note. `remedy` is the flag or command that would give the guest a disk.
 */
export function filesText(source: InlineSource, noteCodes: readonly string[] = [], remedy = '--disk SIZE'): string {
  const isInMemory = noteCodes.includes('PoolInMemory' satisfies NoteCode);
  if (keepsAllFiles(source)) return isInMemory ? 'keeps its files only in a pool on a disk' : 'keeps all its files';
  const { volumes, modules } = source;
  const paths = volumes.flatMap(({ mountPoint }) => mountPoint ?? []);
  const modulesNote = modules.length === 0 ? '' : ', except for what its modules mount';
  if (paths.length === 0) return `starts empty each time${modulesNote} (${remedy} keeps its files)`;
  const kept = isInMemory
    ? `the files in ${paths.join(', ')} only in a pool on a disk`
    : `only the files in ${paths.join(', ')}`;
  return printable(`keeps ${kept}, the rest starts empty each time${modulesNote}`);
}

/** Sizes, network, volumes and login in one line that ends with the command to log in; empty for a VM with a flake of the user's. */
export function guestText({ name, spec }: Pick<VmView, 'name' | 'spec'>, noteCodes?: readonly string[]): string {
  const { source, vcpu, memoryMib } = spec;
  if (source.kind === 'flake') return '';
  const summary = `${vcpu} vcpu, ${formatMemory(memoryMib)}, ${networkText(source)}${volumesText(source)}, ${filesText(source, noteCodes)}`;
  if (source.sshKeys === undefined && source.boot !== undefined)
    return `${summary}; its VNC console: n3xctl vm screen ${name}`;
  if (source.sshKeys === undefined)
    return `${summary}, no ssh login (to add one: n3xctl vm update ${name} --ssh-key FILE); its console: n3xctl vm console ${name}`;
  return `${summary}, ssh login for ${keysText(source.sshKeys)}: n3xctl vm ssh ${name}`;
}

/** Where a guest comes from, in a few words. */
export function sourceText(source: VmView['spec']['source']): string {
  if (source.kind === 'flake') return `${source.ref}#${source.attribute}`;
  if (source.boot === undefined) return `inline (${source.hypervisor})`;
  const image = source.volumes[0]?.image;
  if (image === undefined) return 'image-based';
  return isImported(image) ? 'imported' : `image ${image}`;
}
