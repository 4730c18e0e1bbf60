/**
 * Lists `/EFI/BOOT` in a FAT or an ISO without mounting it. The content is untrusted: any bytes give a list, after a
 * bounded number of reads.
 */
import { type Content, hasMagic, recordsOf, SECTOR } from './file-bytes.ts';
import { ISO_START } from './formats.ts';

/** Bytes in a block of an ISO. */
export const ISO_BLOCK = 2048;
const DIRECTORY_BYTES_MAX = 32_768;
const BOOT_IMAGES_MAX = 8;

/** Entries by their names in capitals. Each can be read as a directory. */
type Directory = Map<string, () => Promise<Directory>>;

async function bootFiles(root: Directory): Promise<string[]> {
  const efi = await root.get('EFI')?.();
  return [...((await efi?.get('BOOT')?.())?.keys() ?? [])];
}

/** Lists `/EFI/BOOT` by short names, in a FAT12, FAT16 or FAT32 that begins at the byte `start`. */
export async function bootFilesOfFat({ read }: Content, start: number): Promise<string[]> {
  const boot = await read(start, SECTOR);
  const sector = boot.readUInt16LE(11);
  const clusterBytes = sector * boot.readUInt8(13);
  if (![512, 1024, 2048, 4096].includes(sector) || clusterBytes === 0) return [];
  const table = start + boot.readUInt16LE(14) * sector;
  const root = table + boot.readUInt8(16) * (boot.readUInt16LE(22) || boot.readUInt32LE(36)) * sector;
  const rootBytes = Math.ceil((boot.readUInt16LE(17) * 32) / sector) * sector;
  const data = root + rootBytes;
  const clusters = Math.floor(
    (start + (boot.readUInt16LE(19) || boot.readUInt32LE(32)) * sector - data) / clusterBytes,
  );
  const bits = rootBytes === 0 ? 32 : clusters < 4085 ? 12 : 16;

  const parse = (bytes: Buffer): Directory => {
    const directory: Directory = new Map();
    for (const entry of recordsOf(bytes.subarray(0, DIRECTORY_BYTES_MAX), 32)) {
      if (entry[0] === 0) break;
      // Skip the parts of long names, and the volume label, which is often EFI too.
      if ((entry.readUInt8(11) & 8) !== 0) continue;
      const parts = [entry.toString('latin1', 0, 8).trim(), entry.toString('latin1', 8, 11).trim()];
      const first = entry.readUInt16LE(26) + (bits === 32 ? entry.readUInt16LE(20) * 65_536 : 0);
      directory.set(parts.filter(Boolean).join('.').toUpperCase(), () => readChain(first));
    }
    return directory;
  };
  const readChain = async (first: number): Promise<Directory> => {
    const chain: Buffer[] = [];
    for (let at = first; at >= 2 && at < clusters + 2 && chain.length * clusterBytes < DIRECTORY_BYTES_MAX; ) {
      chain.push(await read(data + (at - 2) * clusterBytes, clusterBytes));
      const link = (await read(table + Math.floor((at * bits) / 8), 4)).readUInt32LE();
      at = (link >>> ((at * bits) % 8)) % 2 ** Math.min(bits, 28);
    }
    return parse(Buffer.concat(chain));
  };
  return await bootFiles(bits === 32 ? await readChain(boot.readUInt32LE(44)) : parse(await read(root, rootBytes)));
}

/** The directory that a record describes (ECMA-119, 9.1). */
async function isoDirectory(content: Content, record: Buffer): Promise<Directory> {
  const length = Math.min(record.readUInt32LE(10), DIRECTORY_BYTES_MAX);
  const bytes = await content.read(record.readUInt32LE(2) * ISO_BLOCK, length);
  const directory: Directory = new Map();
  // Zeros fill the end of each block.
  for (let at = 0; at + 33 < length; at += bytes.readUInt8(at) || 1) {
    if (bytes[at] === 0) continue;
    const entry = bytes.subarray(at);
    const name = entry.toString('latin1', 33, 33 + entry.readUInt8(32));
    directory.set(name.replace(/;1$/, '').toUpperCase(), () => isoDirectory(content, entry));
  }
  return directory;
}

/** Lists `/EFI/BOOT` in the tree of an ISO, and in its boot images (El Torito). */
export async function bootFilesOfIso(content: Content): Promise<string[]> {
  const names: string[] = [];
  const volume = await content.read(ISO_START, ISO_BLOCK);
  if (hasMagic(volume, '\x01CD001'))
    names.push(...(await bootFiles(await isoDirectory(content, volume.subarray(156)))));
  const record = await content.read(ISO_START + ISO_BLOCK, ISO_BLOCK);
  if (!hasMagic(record, '\0CD001\x01EL TORITO')) return names;
  const catalogue = recordsOf(await content.read(record.readUInt32LE(71) * ISO_BLOCK, ISO_BLOCK), 32);
  for (const entry of catalogue.filter((one) => one[0] === 0x88).slice(0, BOOT_IMAGES_MAX)) {
    names.push(...(await bootFilesOfFat(content, entry.readUInt32LE(8) * ISO_BLOCK)));
  }
  return names;
}
