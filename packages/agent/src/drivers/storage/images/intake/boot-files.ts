/**
 * Lists `/EFI/BOOT` in a FAT or an ISO without mounting it. The names of the boot loaders there show the image's
 * architecture. The content is untrusted: any bytes give a list, after a bounded number of reads.
 */
import { type Content, hasMagic, recordsOf, SECTOR } from './file-bytes.ts';
import { ISO_START } from './formats.ts';

/** Bytes in a block of an ISO. */
export const ISO_BLOCK = 2048;
const DIRECTORY_BYTES_MAX = 32_768;
const BOOT_IMAGES_MAX = 8;

/** Maps the name of each entry, in capitals, to a function that reads the entry as a directory. */
type Directory = Map<string, () => Promise<Directory>>;

async function bootFiles(root: Directory): Promise<string[]> {
  const efi = await root.get('EFI')?.();
  return [...((await efi?.get('BOOT')?.())?.keys() ?? [])];
}

/** Lists `/EFI/BOOT` by short names, in a FAT12, FAT16 or FAT32 that begins at the byte `start`. */
export async function bootFilesOfFat({ read }: Content, start: number): Promise<string[]> {
  // The boot sector has these fields, by offset: 11 bytes per sector, 13 sectors per cluster, 14 reserved sectors, 16
  // number of tables, 17 entries of the root directory, 19 or 32 total sectors, 22 or 36 sectors per table, and 44 the
  // root directory's cluster in FAT32.
  const bootSector = await read(start, SECTOR);
  const sectorBytes = bootSector.readUInt16LE(11);
  const clusterBytes = sectorBytes * bootSector.readUInt8(13);
  if (![512, 1024, 2048, 4096].includes(sectorBytes) || clusterBytes === 0) return [];
  const tableStart = start + bootSector.readUInt16LE(14) * sectorBytes;
  const rootStart =
    tableStart + bootSector.readUInt8(16) * (bootSector.readUInt16LE(22) || bootSector.readUInt32LE(36)) * sectorBytes;
  const rootBytes = Math.ceil((bootSector.readUInt16LE(17) * 32) / sectorBytes) * sectorBytes;
  const dataStart = rootStart + rootBytes;
  const clusterCount = Math.floor(
    (start + (bootSector.readUInt16LE(19) || bootSector.readUInt32LE(32)) * sectorBytes - dataStart) / clusterBytes,
  );
  // Only FAT32 has no fixed root directory. The number of clusters tells FAT12 from FAT16.
  const entryBits = rootBytes === 0 ? 32 : clusterCount < 4085 ? 12 : 16;

  const parseDirectory = (bytes: Buffer): Directory => {
    const directory: Directory = new Map();
    for (const entry of recordsOf(bytes.subarray(0, DIRECTORY_BYTES_MAX), 32)) {
      if (entry[0] === 0) break;
      // Skip entries with the attribute "volume label": the parts of long names, and the label, which is often EFI too.
      if ((entry.readUInt8(11) & 8) !== 0) continue;
      const parts = [entry.toString('latin1', 0, 8).trim(), entry.toString('latin1', 8, 11).trim()];
      const firstCluster = entry.readUInt16LE(26) + (entryBits === 32 ? entry.readUInt16LE(20) * 65_536 : 0);
      directory.set(parts.filter(Boolean).join('.').toUpperCase(), () => readChain(firstCluster));
    }
    return directory;
  };
  // Reads a directory by following its chain of clusters through the table. Clusters are numbered from 2.
  const readChain = async (firstCluster: number): Promise<Directory> => {
    const chain: Buffer[] = [];
    for (
      let cluster = firstCluster;
      cluster >= 2 && cluster < clusterCount + 2 && chain.length * clusterBytes < DIRECTORY_BYTES_MAX;
    ) {
      chain.push(await read(dataStart + (cluster - 2) * clusterBytes, clusterBytes));
      const link = (await read(tableStart + Math.floor((cluster * entryBits) / 8), 4)).readUInt32LE();
      // A FAT12 entry may begin in the middle of a byte, and a FAT32 entry uses only 28 bits.
      cluster = (link >>> ((cluster * entryBits) % 8)) % 2 ** Math.min(entryBits, 28);
    }
    return parseDirectory(Buffer.concat(chain));
  };
  return await bootFiles(
    entryBits === 32 ? await readChain(bootSector.readUInt32LE(44)) : parseDirectory(await read(rootStart, rootBytes)),
  );
}

/**
 * Reads the directory that a directory record describes (ECMA-119, 9.1). The record has the first block at offset 2,
 * and the size at offset 10.
 */
async function isoDirectory(content: Content, record: Buffer): Promise<Directory> {
  const length = Math.min(record.readUInt32LE(10), DIRECTORY_BYTES_MAX);
  const bytes = await content.read(record.readUInt32LE(2) * ISO_BLOCK, length);
  const directory: Directory = new Map();
  // A record begins with its own length, and has its name at offset 33. Zeros fill the end of each block.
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
  // The primary volume descriptor has the record of the root directory at offset 156.
  if (hasMagic(volume, '\x01CD001'))
    names.push(...(await bootFiles(await isoDirectory(content, volume.subarray(156)))));
  const bootRecord = await content.read(ISO_START + ISO_BLOCK, ISO_BLOCK);
  if (!hasMagic(bootRecord, '\0CD001\x01EL TORITO')) return names;
  const catalogue = recordsOf(await content.read(bootRecord.readUInt32LE(71) * ISO_BLOCK, ISO_BLOCK), 32);
  // 0x88 marks a bootable entry, which has the first block of its image at offset 8.
  for (const entry of catalogue.filter((one) => one[0] === 0x88).slice(0, BOOT_IMAGES_MAX)) {
    names.push(...(await bootFilesOfFat(content, entry.readUInt32LE(8) * ISO_BLOCK)));
  }
  return names;
}
