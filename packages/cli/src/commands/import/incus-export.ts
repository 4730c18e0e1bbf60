/** Reads the file of `incus export` in one pass, and unpacks nothing to disk. The root disk follows the VM's other files. */
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { readTar, type TarDamage, type TarEntry } from '@n3x/serve/tar';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { ByteReader } from './byte-reader.ts';
import { containerError, type ForeignVm, MIB } from './foreign-vm.ts';
import { readIncus } from './incus.ts';

const VM_DIRECTORY = 'backup/virtual-machine';
const INDEX = 'backup/index.yaml';
const BACKUP = `${VM_DIRECTORY}/backup.yaml`;
/** Matches the files that may hold the UEFI variables or a TPM's state. */
const STATE_FILE = /^backup\/virtual-machine\/(?:qemu\.nvram|[^/]+\.(?:fd|bin)|tpm\.[^/]+\/tpm2-00\.permall)$/;
/** Limits of what is kept in memory. */
const FILES_MAX = 16;
const FILE_BYTES_MAX = 4 * MIB;

/** The data in an export: the small files, keyed by their path in the archive, and a stream of the root disk. */
export interface Packed {
  readonly files: ReadonlyMap<string, Buffer>;
  /** `pieces` can be read once. It throws if the export turns out to be damaged. */
  readonly disk: { readonly path: string; readonly bytes: number; readonly pieces: AsyncIterable<Uint8Array> };
}

/** The input has ended, but not where an archive ends. */
class Truncated extends UsageError {}

function damagedError(how: TarDamage): UsageError {
  const wayOut = 'copy it again, or repeat `incus export`';
  return how === 'truncated'
    ? new Truncated(`the export ends before the end of its disk: ${wayOut}`)
    : new UsageError(`the export has an invalid entry: ${wayOut}`);
}

async function nextEntry(entries: AsyncIterator<TarEntry, void>): Promise<TarEntry> {
  const next = await entries.next();
  if (next.done === true) throw damagedError('truncated');
  return next.value;
}

/** Yields the root disk's data, and then reads the archive to its end. Throws `UsageError` if the disk is truncated. */
async function* diskPieces(disk: TarEntry, rest: AsyncIterable<TarEntry>): AsyncGenerator<Uint8Array> {
  yield* disk.content;
  try {
    // Read to the end, so that the decompressor verifies its checksum.
    for await (const _ of rest);
  } catch (error) {
    // The disk is whole. `incus export VM /dev/stdout` writes a message after the archive.
    if (!(error instanceof Truncated)) throw error;
  }
}

/** Throws `UsageError` if index.yaml shows that the export is of a container or a volume, or uses optimised storage. */
function checkIndex(text: string): void {
  if (/^type: container$/m.test(text)) throw containerError();
  if (/^type: (?:custom|bucket)$/m.test(text)) throw new UsageError('it has a volume, and no VM: use `incus export`');
  if (/^optimized: true$/m.test(text)) {
    throw new UsageError('only ZFS or btrfs can read its disk: repeat `incus export` without --optimized-storage');
  }
}

/** Reads a tar stream up to the root disk. Throws `UsageError`. */
export async function readExport(reader: ByteReader): Promise<{ vm: ForeignVm; packed: Packed }> {
  const files = new Map<string, Buffer>();
  // qemu.nvram holds the UEFI variables. It may be a link to another file in the same directory.
  const nvram = join(VM_DIRECTORY, 'qemu.nvram');
  let variablesPath = nvram;
  const entries = readTar(reader.pieces(), damagedError);
  let entry = await nextEntry(entries);
  for (; entry.name !== `${VM_DIRECTORY}.img` || entry.type !== 'file'; entry = await nextEntry(entries)) {
    const { name, bytes, type } = entry;
    if (name === nvram && type === 'symlink') variablesPath = join(VM_DIRECTORY, entry.target.replace(/.*\//, ''));
    const isWanted = type === 'file' && (name === INDEX || name === BACKUP || STATE_FILE.test(name));
    if (isWanted && bytes <= FILE_BYTES_MAX && files.size < FILES_MAX) files.set(name, await buffer(entry.content));
    if (name === INDEX) checkIndex(String(files.get(name)));
  }
  const variables = files.get(variablesPath);
  if (variables !== undefined) files.set(nvram, variables);
  // Prefer index.yaml, which is written at export time. In old exports it has no configuration.
  const index = files.get(INDEX)?.toString() ?? '';
  const text = /^config:/m.test(index) ? index : files.get(BACKUP)?.toString();
  if (text === undefined)
    throw new UsageError(`it has no configuration before its disk: unpack it, and import ${BACKUP}`);
  const disk = { path: join(VM_DIRECTORY, 'root.img'), bytes: entry.bytes, pieces: diskPieces(entry, entries) };
  return { vm: readIncus(text, VM_DIRECTORY), packed: { files, disk } };
}
