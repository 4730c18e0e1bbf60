/** Recognises whether a file is from Proxmox, libvirt or Incus by its content, and loads only that manager's reader. */
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { decodeLoosely } from '@n3x/core/base/text-file';
import { firstTarEntry, TAR_HEAD_BYTES } from '@n3x/serve/tar';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { MANAGERS } from '../../sdk/requests/choices.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { inputName } from '../../terminal/text-input.ts';
import { ByteReader } from './byte-reader.ts';
import { type ForeignVm, MIB } from './foreign-vm.ts';
import type { Packed } from './incus-export.ts';

type Manager = (typeof MANAGERS)[number];

/** The VM that a file describes, and its manager. `packed` has the data of an Incus export. */
export interface Original {
  readonly from: Manager;
  readonly vm: ForeignVm;
  readonly packed?: Packed;
}

const TEXT_BYTES_MAX = 4 * MIB;
const UNKNOWN_FILE =
  'it is not a file of `n3xctl vm export`, Proxmox, libvirt or Incus: unpack it first if it is compressed';
const TOO_DEEP = 'it is nested too deeply, or has too many entries: use the file as its manager wrote it';
/** The decompressors for gzip and zstd, by magic number. */
const UNPACKERS = [
  ['\x1f\x8b', createGunzip],
  ['\x28\xb5\x2f\xfd', createZstdDecompress],
] as const;
/** Error messages for unsupported files that users may try, by magic number. */
const UNSUPPORTED = [
  ['VMA\0', 'it is a Proxmox backup: unpack it with `vma extract`, and import its qemu-server.conf'],
  ['QFI\xfb', 'it is a disk without a configuration: use `n3xctl image create`, and `n3xctl vm create --image`'],
  ['\xfd7zXZ', 'it is packed with xz: run `xz -dc FILE | n3xctl vm import -`'],
  ['BZh', 'it is packed with bzip2: run `bzip2 -dc FILE | n3xctl vm import -`'],
] as const;

/** Returns a reader that decompresses gzip or zstd input. Returns `reader` itself for any other input. */
async function decompressed(reader: ByteReader): Promise<ByteReader> {
  const head = (await reader.peek(4)).toString('latin1');
  const [, create] = UNPACKERS.find(([magic]) => head.startsWith(magic)) ?? [];
  if (create === undefined) return reader;
  const output = create({ chunkSize: MIB / 4 });
  Readable.from(reader.pieces(), { objectMode: false })
    .on('error', (error) => output.destroy(error))
    .pipe(output);
  async function* pieces(): AsyncGenerator<Uint8Array> {
    try {
      yield* output;
    } catch (error) {
      throw error instanceof N3xError
        ? error
        : new UsageError(`the packed file is damaged (${describeError(error)}): copy it again`);
    }
  }
  return new ByteReader(pieces());
}

function detectManager(text: string): Manager | undefined {
  if (text.trimStart().startsWith('<')) return 'libvirt';
  if (/^[ \t]*architecture:|"architecture":/m.test(text)) return 'incus';
  return /^[ \t]*(?:memory|cores|ostype|smbios1|bios|machine|bootdisk|(?:scsi|virtio|sata|ide|net)\d+):/m.test(text)
    ? 'proxmox'
    : undefined;
}

/**
 * Reads the VM from decompressed input. `asked` (`--from`) decides only if the content does not show the manager, and
 * must not contradict it.
 */
async function read(reader: ByteReader, file: string, asked: Manager | undefined): Promise<Original> {
  const head = await reader.peek(TAR_HEAD_BYTES);
  const [, unsupportedMessage] = UNSUPPORTED.find(([magic]) => head.toString('latin1').startsWith(magic)) ?? [];
  if (unsupportedMessage !== undefined) throw new UsageError(unsupportedMessage);
  // The archive of `incus export` is a tar file whose entries are under `backup/`.
  const first = await firstTarEntry(head);
  const isExport = typeof first === 'object' && first.name.startsWith('backup/');
  const bytes = await reader.take(isExport ? 0 : TEXT_BYTES_MAX);
  const text = decodeLoosely(bytes);
  if (!isExport && text.trim() === '') throw new UsageError('it is empty');
  const from = isExport ? 'incus' : (detectManager(text) ?? asked);
  if (from === undefined || bytes.length === TEXT_BYTES_MAX || text.includes('\0')) throw new UsageError(UNKNOWN_FILE);
  if (from !== (asked ?? from)) throw new UsageError(`it looks like a file of ${from}: use --from ${from}`);
  if (isExport) return { from, ...(await (await import('./incus-export.ts')).readExport(reader)) };
  const directory = file === '-' ? undefined : dirname(file);
  if (from === 'proxmox') return { from, vm: (await import('./proxmox.ts')).readProxmox(text, directory) };
  if (from === 'libvirt') return { from, vm: (await import('./libvirt.ts')).readLibvirt(text) };
  return { from, vm: (await import('./incus.ts')).readIncus(text, directory) };
}

/**
 * Reads the VM from `reader`, which has the content of `file`. `asked` is the value of `--from`. Throws a `UsageError`
 * that names the file.
 */
export async function readOriginal(reader: ByteReader, file: string, asked?: Manager): Promise<Original> {
  try {
    return await read(await decompressed(reader), file, asked);
  } catch (error) {
    // Deeply nested XML and very long lists overflow the stack.
    if (error instanceof RangeError) throw new UsageError(printable(`cannot import ${inputName(file)}: ${TOO_DEEP}`));
    if (!(error instanceof UsageError)) throw error;
    throw new UsageError(printable(`cannot import ${inputName(file)}: ${error.message}`));
  }
}
