/**
 * Locates and checks the data of each part (disk, UEFI variables or TPM state) of a VM that is imported. The data is at
 * the path that `--disk` gives, in the export, or at the path in the VM's configuration.
 */
import { realpath, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { VARIABLES_BYTES } from '@n3x/core/model/vm/boot-limits';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { formatBytes } from '../../sdk/texts/memory.ts';
import { type DiskFile, inspectDisk, isTruncated, qcow2Of } from './disk-file.ts';
import { type Findings, type ForeignDisk, MIB, type Part } from './foreign-vm.ts';
import { hasPlatformKey, linearTpmState, variablesSize } from './machine-state.ts';
import type { Original } from './read.ts';

/** Maximum size in bytes of UEFI variables or of a TPM's state, including the padding of their storage. */
const STATE_BYTES_MAX = 4 * MIB;
const NON_RAW_EXTENSION = /\.(?:qcow2?|vmdk|vhdx?|vdi|gz|xz|zst|bz2)$/i;
/** Replaces the path of data that comes from the archive of `incus export`. */
const IN_EXPORT = 'the export';

/** The data of one part. */
export interface Content {
  /** The location, as shown to the user. */
  readonly shown: string;
  /** The path of a local file, or a stream of the data. */
  readonly from: string | AsyncIterable<Uint8Array>;
  /**
   * Whether the host must treat the data as raw, and not detect its format. A guest can write any header to its disk.
   */
  readonly isRaw: boolean;
  /** The size as the guest sees it. Only an estimate for a file that is neither raw nor qcow2. */
  readonly bytes: number;
  /** For a disk in a file: when that was last written, in ms. */
  readonly modifiedMs?: number | undefined;
  /** For UEFI variables: whether they contain keys for Secure Boot. */
  readonly hasKeys?: boolean;
}

/** What the search for each part's data needs. The inherited `packed` holds the files of an export, if there is one. */
interface Search extends Original {
  /** The paths from `--disk KEY=PATH`, by key. */
  readonly given: ReadonlyMap<string, string>;
  readonly cwd: string;
  readonly findings: Findings;
  /** The key of the part that uses each file, by the file's real path. */
  readonly used: Map<string, string>;
}

/** Parses the `--disk KEY=PATH` flags into paths by key. Throws `UsageError` for an unknown or repeated key. */
function parseDiskFlags(texts: readonly string[], parts: readonly Part[]): Map<string, string> {
  const given = new Map<string, string>();
  const keys = parts.map(({ key }) => key);
  const duplicateKey = keys.find((key, at) => keys.indexOf(key) !== at);
  if (duplicateKey !== undefined)
    throw new UsageError(`two devices have the name ${duplicateKey}: rename one in the configuration`);
  for (const text of texts) {
    const [key = '', path = ''] = text.split(/=(.*)/s);
    if (path === '' || !keys.includes(key)) {
      throw new UsageError(
        `--disk: "${text}" is not KEY=PATH with a key that n3x imports: ${keys.join(', ') || 'none'}`,
      );
    }
    if (given.has(key)) throw new UsageError(`--disk: ${key} is given twice`);
    given.set(key, path);
  }
  return given;
}

/** Finds and inspects a part's file. Throws a `UsageError` whose message continues after the part's key. */
async function fileOf(part: Part, { given, cwd, used, packed, vm }: Search, headBytes?: number): Promise<DiskFile> {
  const { key, where } = part;
  const isGiven = given.has(key);
  const head = isGiven ? undefined : packed?.files.get(part.path ?? '');
  if (head !== undefined) return { path: IN_EXPORT, head, bytes: head.length, isDevice: false };
  // The export is untrusted, so never open a local path that it names.
  const localPath = given.get(key) ?? (packed === undefined ? part.path : undefined);
  const advice = `add --disk ${key}=PATH, or --disk ${key}=none to go without`;
  if (localPath === undefined) throw new UsageError(`needs its file (${where}): ${advice}`);
  const inspect = async (path: string) => {
    // swtpm may keep the TPM's state in a directory, as the file tpm2-00.permall.
    const isFolder = part === vm.tpm && (await stat(path)).isDirectory();
    return await inspectDisk(isFolder ? join(path, 'tpm2-00.permall') : path, headBytes);
  };
  const file = await inspect(resolve(cwd, localPath)).catch((error: unknown) => {
    throw new UsageError(
      `cannot be read from ${localPath} (${reasonOf(error)}): ${isGiven ? 'check its --disk' : advice}`,
    );
  });
  // Use a device only if the user names it: on a different machine, the same device name is a different disk.
  if (file.isDevice && !isGiven)
    throw new UsageError(`is a device: if this is its host, add --disk ${key}=${localPath}`);
  const real = await realpath(file.path);
  if (used.has(real)) throw new UsageError(`has the same file as ${used.get(real)}: give each its own`);
  used.set(real, key);
  return file;
}

/**
 * Throws `UsageError` if there is an `obstacle`: a reason why the file cannot be used on its own, like a backing file.
 */
function refuseObstacle({ key }: Part, obstacle: string | undefined): void {
  if (obstacle === undefined) return;
  throw new UsageError(
    `${obstacle}: make a plain copy with \`qemu-img convert -O qcow2\`, and use --disk ${key}=COPY.qcow2`,
  );
}

/** Finds a disk's data, decides whether it is raw, and checks that it is complete. Throws `UsageError`. */
async function diskContent(disk: ForeignDisk, search: Search): Promise<Content> {
  const { given, packed, findings } = search;
  const isGiven = given.has(disk.key);
  if (!isGiven && packed !== undefined && packed.disk.path === disk.path) {
    return { shown: IN_EXPORT, from: packed.disk.pieces, isRaw: true, bytes: packed.disk.bytes };
  }
  // An obstacle in the configuration applies only to the original file.
  if (!isGiven || given.get(disk.key) === disk.path) refuseObstacle(disk, disk.obstacle);
  const file = await fileOf(disk, search);
  const { path, isDevice } = file;
  // A copy that the user supplies may have a different format from the original.
  const isCopy = isGiven && !isDevice;
  const hasRawExtension = /\.raw$/i.test(path);
  const qcow2Header = qcow2Of(file);
  // A disk that was raw stays raw, unless `--disk` names a file with another format's extension. Any other disk is raw
  // only if it is a `.raw` file or a device, and has no qcow2 header.
  const isRaw =
    disk.format === 'raw'
      ? !(isGiven && NON_RAW_EXTENSION.test(path))
      : qcow2Header === undefined && (hasRawExtension || isDevice);
  // Incus keeps qcow2 on shared LVM, and the configuration does not show it.
  if (isRaw && qcow2Header !== undefined && !hasRawExtension) {
    throw new UsageError(
      `should be raw, but ${path} looks like qcow2: give --disk a link to it whose name ends with .qcow2 or .raw`,
    );
  }
  if (file.bytes === 0 || (isRaw && isCopy && isTruncated(file)))
    throw new UsageError(`is not a whole disk in ${path}: copy it again`);
  if (!isRaw) refuseObstacle(disk, qcow2Header?.obstacle);
  const bytes = isRaw ? file.bytes : (qcow2Header?.bytes ?? disk.bytes ?? file.bytes);
  if (disk.bytes !== undefined && Math.abs(bytes - disk.bytes) > disk.bytes / 100) {
    findings.notes.push(
      `${disk.key} had ${formatBytes(disk.bytes)}, but ${path} has ${formatBytes(bytes)}: check that it is the right disk, and whole`,
    );
  }
  return { shown: path, from: path, isRaw, bytes, modifiedMs: file.modifiedMs };
}

/**
 * Returns the content of the UEFI variables or the TPM's state. Undefined if the state was never written, or if the
 * variables are for a different firmware.
 */
async function stateContent(part: Part, search: Search): Promise<Content | undefined> {
  const file = await fileOf(part, search, STATE_BYTES_MAX);
  const { path, head } = file;
  if (head.length > 0 && file.bytes <= STATE_BYTES_MAX && head.equals(Buffer.alloc(head.length))) return undefined;
  const invalidContentError = (what: string) =>
    new UsageError(`has no ${what} in ${path}: name another file, or go without by --disk ${part.key}=none`);
  const inMemory = (bytes: Buffer) => ({ shown: path, from: Readable.from([bytes]), isRaw: true, bytes: bytes.length });
  const qcow2 = path === IN_EXPORT ? undefined : qcow2Of(file);
  refuseObstacle(part, qcow2?.obstacle);
  // A small qcow2 file is uploaded as it is, and the host converts it.
  const qcow2Content =
    qcow2 && qcow2.bytes <= STATE_BYTES_MAX ? { shown: path, from: path, isRaw: false, bytes: qcow2.bytes } : undefined;
  if (part === search.vm.tpm) {
    const state = linearTpmState(head);
    if (state === undefined && qcow2Content === undefined) throw invalidContentError('unencrypted state of swtpm');
    return state === undefined ? qcow2Content : inMemory(state);
  }
  const size = qcow2Content === undefined ? variablesSize(head) : Math.min(qcow2Content.bytes, VARIABLES_BYTES);
  if (size === undefined) throw invalidContentError('UEFI variables');
  const store = head.subarray(0, size);
  // n3x's firmware has a flash of 4 MiB, and takes only a variable store of exactly the matching size.
  if (size === VARIABLES_BYTES) return qcow2Content ?? { ...inMemory(store), hasKeys: hasPlatformKey(store) };
  search.findings.dropped.push(`${part.key} (not for a flash of 4 MiB)`);
  return undefined;
}

/** Throws `N3X_CONFLICT` if a disk was written since {@link findContents}: its copy would mix old and new blocks. */
export async function checkUnchanged(contents: Iterable<Content>): Promise<void> {
  for (const { from, modifiedMs } of contents) {
    if (typeof from !== 'string' || modifiedMs === undefined) continue;
    const found = await stat(from).catch(() => undefined);
    if (found?.mtimeMs !== modifiedMs)
      throw new N3xError(ERROR_CODES.conflict, `${from} has changed during the import: shut the original down first`);
  }
}

/**
 * Returns the content of each part, by its key. A part without content is omitted, and any problem with it is added to
 * `findings`. Throws `UsageError` for an invalid `--disk`.
 */
export async function findContents(
  original: Original,
  flags: readonly string[],
  cwd: string,
  findings: Findings,
): Promise<Map<string, Content>> {
  const { disks, variables, tpm } = original.vm;
  const parts = [...disks, variables, tpm].filter((one) => one !== undefined);
  const search: Search = { ...original, given: parseDiskFlags(flags, parts), cwd, findings, used: new Map() };
  const contents = new Map<string, Content>();
  for (const [at, part] of parts.entries()) {
    if (search.given.get(part.key) === 'none') {
      findings.dropped.push(`${part.key} (as asked)`);
      continue;
    }
    // The disks come first in `parts`, so a later index is the UEFI variables or the TPM.
    try {
      const disk = disks[at];
      const content = await (disk === undefined ? stateContent(part, search) : diskContent(disk, search));
      if (content !== undefined) contents.set(part.key, content);
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      findings.problems.push(`${part.key} ${error.message}`);
    }
  }
  return contents;
}
