/** What a guest that is described by flags has, and the way into it. */
import type { VmView } from '@n3x/core/api/schemas';
import { formatMemory } from './memory.ts';
import { printable } from './table.ts';

type InlineSource = Extract<VmView['spec']['source'], { kind: 'inline' }>;

/** Whose keys may log in: their comments, else how many there are. */
export function keysText(keys: readonly string[]): string {
  const names = keys.flatMap((key) => key.split(' ').slice(2).join(' ') || []);
  const named = [...new Set(names)].join(', ');
  return printable(names.length === keys.length ? named : `${keys.length} ${keys.length === 1 ? 'key' : 'keys'}`);
}

function networkText({ interfaces }: InlineSource): string {
  if (interfaces.length === 0) return 'no network';
  return `${[...new Set(interfaces.map(({ type }) => type))].join(' and ')} network`;
}

/** The disks, with their sizes: whoever wrote `data:20` for 20G sees it here. */
function volumesText({ volumes }: InlineSource): string {
  return volumes.map(({ name, sizeMib }) => `, volume ${name} of ${formatMemory(sizeMib)}`).join('');
}

/** The root file system of a guest is in memory, unless a volume is mounted there. */
export function keepsAllFiles({ volumes }: InlineSource): boolean {
  return volumes.some(({ mountPoint }) => mountPoint === '/');
}

/** Which files of a guest outlast a stop. `remedy` is what would give it a disk. */
export function filesText(source: InlineSource, remedy = '--disk SIZE'): string {
  if (keepsAllFiles(source)) return 'all its files last';
  const { volumes, modules } = source;
  const paths = volumes.flatMap(({ mountPoint }) => mountPoint ?? []);
  const own = modules.length === 0 ? '' : ', except for what its modules mount';
  if (paths.length === 0) return `starts empty each time${own} (${remedy} keeps its files)`;
  return printable(`only files in ${paths.join(', ')} last, the rest starts empty each time${own}`);
}

/** Sizes, network, volumes and login in one line that ends with the command to log in; empty for a VM with a flake of the user's. */
export function guestText({ name, spec }: Pick<VmView, 'name' | 'spec'>): string {
  const { source, vcpu, memoryMib } = spec;
  if (source.kind === 'flake') return '';
  const has = `${vcpu} vcpu, ${formatMemory(memoryMib)}, ${networkText(source)}${volumesText(source)}, ${filesText(source)}`;
  if (source.sshKeys === undefined)
    return `${has}, no ssh login (to add one: n3xctl vm update ${name} --ssh-key FILE); its console: n3xctl vm console ${name}`;
  return `${has}, ssh login for ${keysText(source.sshKeys)}: n3xctl vm ssh ${name}`;
}
