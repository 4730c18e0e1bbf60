/**
 * A FUSE server that presents a read-only file tree to restic. Sources: fuse(4) and `linux/fuse.h`, protocol 7.28. The
 * numeric offsets in this file are those of the structs in that header.
 *
 * restic skips a file that it cannot read, and still makes its snapshot. But it cannot finish without the last file. So
 * a read of the last file gets no reply, not even an error, unless all other files are in memory or delivered.
 */
import { constants } from 'node:os';
import type { FileTree, TreeFile, TreeFolder } from './file-tree.ts';

const OPCODE = {
  lookup: 1,
  forget: 2,
  getattr: 3,
  open: 14,
  read: 15,
  release: 18,
  init: 26,
  opendir: 27,
  releasedir: 29,
  interrupt: 36,
  batchForget: 42,
  readdirplus: 44,
} as const;
/** `FUSE_DO_READDIRPLUS`, `FUSE_PARALLEL_DIROPS` and `FUSE_MAX_PAGES`. */
const INIT_FLAGS = (1 << 13) | (1 << 18) | (1 << 22);
/** `FOPEN_DIRECT_IO`: reads bypass the page cache, and end where the server says. */
const DIRECT_IO = 1;
/** Sizes of `fuse_in_header`, `fuse_entry_out`, and `fuse_dirent` without its name. */
const HEADER_BYTES = 40;
const ENTRY_BYTES = 128;
const DIRENT_BYTES = 24;
/** For how many seconds the kernel may keep names and attributes. They never change. */
const VALID_SECONDS = 1e8;
/** The fixed modification time of all folders. */
const FOLDER_TIME_MS = 1e12;
/**
 * A node's id is the number of its parent folder times this, plus its position there, counted from 1. The root is the
 * only entry of folder 0, so its id is 1, as FUSE requires.
 */
const IDS_PER_FOLDER = 2 ** 28;
/** Maximum number of folder listings in memory. */
const LISTINGS_MAX = 16;
/** Maximum number of open files. restic has about three open. */
const OPEN_MAX = 64;
const EMPTY = Buffer.alloc(0);
const { EBADF, EIO, EMFILE, ENOENT, ENOSYS } = constants.errno;

type TreeNode = TreeFile | TreeFolder;

interface Listing {
  readonly entries: readonly TreeNode[];
  /** The position of each entry by its name. It is built at the first lookup. */
  positions?: ReadonlyMap<string, number>;
}

interface OpenFile {
  readonly file: TreeFile;
  /** The file's content, and the buffer that holds it. Undefined after a failure. */
  readonly loaded: Promise<{ readonly buffer: Buffer; readonly content: Buffer } | undefined>;
}

/** The callbacks from a server to its owner. */
export interface FuseCallbacks {
  /** Writes one reply to the device. */
  send(parts: readonly Buffer[]): void;
  /** Reports that the tree cannot be delivered. The owner must end the reading process. */
  fail(error: unknown): void;
  /** Creates the error for a reader that does not open exactly the new files. */
  mismatch(): Error;
}

const readUint64 = (buffer: Buffer, at: number): number => Number(buffer.readBigUInt64LE(at));

function writeUint64(buffer: Buffer, value: number, at: number): void {
  buffer.writeUInt32LE(value % 2 ** 32, at);
  buffer.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}

/** Writes a `fuse_attr`. restic stores all of it, so it has nothing that differs between two mounts. */
function writeAttributes(buffer: Buffer, node: TreeNode, at: number): void {
  const isFile = 'bytes' in node;
  const timeMs = isFile ? node.timeMs : FOLDER_TIME_MS;
  // The inode number stays 0. An old `restic stats` takes files with any other equal number for hard links.
  writeUint64(buffer, isFile ? node.bytes : 0, at + 8);
  for (let time = 0; time < 3; time++) {
    writeUint64(buffer, Math.floor(timeMs / 1000), at + 24 + 8 * time);
    buffer.writeUInt32LE((timeMs % 1000) * 1e6, at + 48 + 4 * time);
  }
  buffer.writeUInt32LE(isFile ? 0o100600 : 0o040700, at + 60);
  buffer.writeUInt32LE(1, at + 64);
}

/** Writes a `fuse_entry_out`. */
function writeEntry(buffer: Buffer, id: number, node: TreeNode, at: number): void {
  writeUint64(buffer, id, at);
  writeUint64(buffer, VALID_SECONDS, at + 16);
  writeUint64(buffer, VALID_SECONDS, at + 24);
  writeAttributes(buffer, node, at + 40);
}

/** A `fuse_init_out`. */
function initReply(request: Buffer): Buffer {
  const reply = Buffer.alloc(64);
  reply.writeUInt32LE(7, 0);
  reply.writeUInt32LE(28, 4);
  reply.writeUInt32LE(request.readUInt32LE(12) & INIT_FLAGS, 12);
  // The largest write, the resolution of times in ns, and the pages of the largest read.
  reply.writeUInt32LE(4096, 20);
  reply.writeUInt32LE(1, 24);
  reply.writeUInt16LE(256, 28);
  return reply;
}

/** The server of one mount. Its memory grows with the folders, and not with the files. */
export class FuseServer {
  readonly #tree: FileTree;
  readonly #callbacks: FuseCallbacks;
  /** The folders, by number. Folder 0 is artificial, and contains only the root. */
  readonly #folders: TreeFolder[];
  /** The numbers of folders by their ids. */
  readonly #folderNumbers = new Map<number, number>();
  /** An LRU cache of listings, by folder number. */
  readonly #listings = new Map<number, Listing>();
  readonly #openFiles = new Map<number, OpenFile>();
  readonly #spareBuffers: Buffer[] = [];
  #openedCount = 0;
  /** Resolves after the last queued load, with whether all loads so far have succeeded. */
  #loads = Promise.resolve(true);
  #partialRequest: Buffer = EMPTY;
  /** Whether the server is waiting for the content of a file. */
  isLoading = false;

  constructor(tree: FileTree, link: FuseCallbacks) {
    this.#tree = tree;
    this.#callbacks = link;
    this.#folders = [{ name: '', entries: () => [tree.root] }];
  }

  /** Takes the next bytes of the requests. */
  receive(chunk: Buffer): void {
    let rest = this.#partialRequest.length === 0 ? chunk : Buffer.concat([this.#partialRequest, chunk]);
    while (rest.length >= HEADER_BYTES && rest.length >= rest.readUInt32LE(0)) {
      const request = rest.subarray(0, rest.readUInt32LE(0));
      rest = rest.subarray(request.length);
      const reply = this.#answer(request);
      if (reply !== undefined) this.#reply(request, reply);
    }
    this.#partialRequest = rest;
  }

  /** Sends the reply to a request. A numeric `reply` is an errno. */
  #reply(request: Buffer, reply: Buffer | number): void {
    const body = typeof reply === 'number' ? EMPTY : reply;
    const header = Buffer.allocUnsafe(16);
    header.writeUInt32LE(header.length + body.length, 0);
    header.writeInt32LE(typeof reply === 'number' ? -reply : 0, 4);
    request.copy(header, 8, 8, 16);
    this.#callbacks.send([header, body]);
  }

  /** Handles one request and returns its reply. Returns undefined if the request has no reply, or gets it later. */
  #answer(request: Buffer): Buffer | number | undefined {
    const id = readUint64(request, 16);
    const body = request.subarray(HEADER_BYTES);
    switch (request.readUInt32LE(4)) {
      case OPCODE.init:
        return initReply(body);
      case OPCODE.lookup:
        return this.#lookup(id, body.toString('latin1', 0, body.indexOf(0)));
      case OPCODE.getattr:
        return this.#attributes(id);
      case OPCODE.opendir:
        return Buffer.alloc(16);
      case OPCODE.readdirplus:
        return this.#list(id, readUint64(body, 8), body.readUInt32LE(16));
      case OPCODE.releasedir:
        return EMPTY;
      case OPCODE.open:
        return this.#openFile(id);
      case OPCODE.read:
        return this.#read(request, readUint64(body, 0), readUint64(body, 8), body.readUInt32LE(16));
      case OPCODE.release:
        return this.#release(readUint64(body, 0));
      case OPCODE.forget:
      case OPCODE.batchForget:
      case OPCODE.interrupt:
        return undefined;
      default:
        return ENOSYS;
    }
  }

  #listing(number: number): Listing {
    const listing = this.#listings.get(number) ?? { entries: this.#folders[number]?.entries() ?? [] };
    this.#listings.delete(number);
    this.#listings.set(number, listing);
    const [oldest = number] = this.#listings.keys();
    if (this.#listings.size > LISTINGS_MAX) this.#listings.delete(oldest);
    return listing;
  }

  #node(id: number): TreeNode | undefined {
    return this.#listing(Math.floor(id / IDS_PER_FOLDER)).entries[(id % IDS_PER_FOLDER) - 1];
  }

  /**
   * Returns the number of the folder with this node id, and assigns one at its first use. Undefined if the id is not a
   * folder.
   */
  #numberOf(id: number): number | undefined {
    const known = this.#folderNumbers.get(id);
    const node = known === undefined ? this.#node(id) : undefined;
    if (node === undefined || 'bytes' in node) return known;
    this.#folderNumbers.set(id, this.#folders.length);
    return this.#folders.push(node) - 1;
  }

  #lookup(folderId: number, name: string): Buffer | number {
    const number = this.#numberOf(folderId);
    if (number === undefined) return ENOENT;
    const listing = this.#listing(number);
    listing.positions ??= new Map(listing.entries.map((node, position) => [node.name, position]));
    const position = listing.positions.get(name) ?? -1;
    const node = listing.entries[position];
    if (node === undefined) return ENOENT;
    const reply = Buffer.alloc(ENTRY_BYTES);
    writeEntry(reply, number * IDS_PER_FOLDER + position + 1, node, 0);
    return reply;
  }

  #attributes(id: number): Buffer | number {
    const node = this.#node(id);
    if (node === undefined) return ENOENT;
    const reply = Buffer.alloc(104);
    writeUint64(reply, VALID_SECONDS, 0);
    writeAttributes(reply, node, 16);
    return reply;
  }

  /**
   * Lists a folder, with as many `fuse_direntplus` entries as fit into `bytes`. They spare the kernel a request for
   * each file.
   */
  #list(folderId: number, from: number, bytes: number): Buffer | number {
    const number = this.#numberOf(folderId);
    if (number === undefined) return ENOENT;
    const { entries } = this.#listing(number);
    const reply = Buffer.alloc(from < entries.length ? bytes : 0);
    let at = 0;
    for (let position = from; ; position++) {
      const node = entries[position];
      const end = at + ENTRY_BYTES + DIRENT_BYTES + Math.ceil((node?.name.length ?? 0) / 8) * 8;
      if (node === undefined || end > bytes) return reply.subarray(0, at);
      writeEntry(reply, number * IDS_PER_FOLDER + position + 1, node, at);
      const dirent = at + ENTRY_BYTES;
      writeUint64(reply, 1, dirent);
      writeUint64(reply, position + 1, dirent + 8);
      reply.writeUInt32LE(node.name.length, dirent + 16);
      // The entry's type: `DT_REG` or `DT_DIR`.
      reply.writeUInt32LE('bytes' in node ? 8 : 4, dirent + 20);
      reply.write(node.name, dirent + DIRENT_BYTES, 'latin1');
      at = end;
    }
  }

  /**
   * Opens a file and queues the load of its content. restic opens a file while it still reads the earlier ones, so this
   * acts as read-ahead.
   */
  #openFile(id: number): Buffer | number {
    const file = this.#node(id);
    if (file === undefined || !('bytes' in file)) return ENOENT;
    if (this.#openFiles.size >= OPEN_MAX) return EMFILE;
    const handle = ++this.#openedCount;
    const loaded = this.#loads.then((allLoaded) => (allLoaded ? this.#load(file, handle) : undefined));
    this.#loads = loaded.then((result) => result !== undefined);
    this.#openFiles.set(handle, { file, loaded });
    const reply = Buffer.alloc(16);
    writeUint64(reply, handle, 0);
    reply.writeUInt32LE(DIRECT_IO, 8);
    return reply;
  }

  /**
   * Loads a file's content, or reports a failure and returns undefined. `count` is the number of files opened so far,
   * including this one.
   */
  async #load(file: TreeFile, count: number): OpenFile['loaded'] {
    const { lastFile, newFiles } = this.#tree;
    this.isLoading = true;
    try {
      if (file.read === undefined || (file === lastFile && count !== newFiles)) throw this.#callbacks.mismatch();
      const spare = this.#spareBuffers.pop();
      const buffer = spare !== undefined && spare.length >= file.bytes ? spare : Buffer.allocUnsafeSlow(file.bytes);
      return { buffer, content: await file.read(buffer) };
    } catch (error) {
      this.#callbacks.fail(error);
      return undefined;
    } finally {
      this.isLoading = false;
    }
  }

  /**
   * Replies with the data once the file is loaded. After a failure it replies `EIO`, except for the last file, which
   * gets no reply.
   */
  #read(request: Buffer, handle: number, offset: number, bytes: number): number | undefined {
    const open = this.#openFiles.get(handle);
    if (open === undefined) return EBADF;
    void open.loaded.then((result) => {
      if (result !== undefined) this.#reply(request, result.content.subarray(offset, offset + bytes));
      else if (open.file !== this.#tree.lastFile) this.#reply(request, EIO);
    });
    return undefined;
  }

  #release(handle: number): Buffer {
    void this.#openFiles.get(handle)?.loaded.then((result) => result && this.#spareBuffers.push(result.buffer));
    this.#openFiles.delete(handle);
    return EMPTY;
  }
}
