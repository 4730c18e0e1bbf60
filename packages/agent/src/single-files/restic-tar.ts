/**
 * Renames the entries of an archive from `restic dump`. Names need not be UTF-8, and tar-stream would change those that
 * restic puts into pax records. So this works on the blocks, with one character per byte, and writes GNU's long names.
 */
import type { GuestFile } from '@n3x/core/api/backup-content-routes';
import { paddedBytes, TAR_BLOCK } from '@n3x/serve/tar';

/** The start and the end of each field in a header of ustar. */
const FIELDS = {
  name: [0, 100],
  mode: [100, 108],
  uid: [108, 116],
  gid: [116, 124],
  size: [124, 136],
  mtime: [136, 148],
  checksum: [148, 156],
  type: [156, 157],
  target: [157, 257],
  magic: [257, 265],
  prefix: [345, 500],
} as const;
/** Maximum size in bytes of the pax records of one entry. restic's own limit is 1 MiB. */
const PAX_BYTES_MAX = 2 * 1_048_576;

/** The blocks that end an archive. */
export const ARCHIVE_END = Buffer.alloc(2 * TAR_BLOCK);

type Numbers = Readonly<Record<'mode' | 'uid' | 'gid' | 'size' | 'mtime', number>>;

/** One entry. It is valid until the next one is read. */
export interface DumpedEntry {
  /** Begins with a slash, and does not end with one. */
  readonly path: string;
  /** Yields its blocks, with another name. */
  renamed(name: string): AsyncGenerator<Buffer>;
}

function headerOf(type: string, name: string, numbers: Partial<Numbers>, target = ''): Buffer {
  const header = Buffer.alloc(TAR_BLOCK);
  const put = (field: keyof typeof FIELDS, text: string) => header.subarray(...FIELDS[field]).write(text, 'latin1');
  for (const field of ['mode', 'uid', 'gid', 'size', 'mtime'] as const) {
    const [start, end] = FIELDS[field];
    const value = Math.max(0, Math.floor(numbers[field] ?? 0));
    if (value < 8 ** (end - start - 1)) put(field, value.toString(8).padStart(end - start - 1, '0'));
    else {
      // GNU's base 256, which the highest bit marks.
      header.writeBigUInt64BE(BigInt(value), end - 8);
      header[start] = 0x80;
    }
  }
  put('name', name);
  put('target', target);
  put('type', type);
  put('magic', 'ustar  ');
  put('checksum', ' '.repeat(8));
  const sum = header.reduce((total, byte) => total + byte, 0);
  put('checksum', `${sum.toString(8).padStart(6, '0')}\0`);
  return header;
}

/** The entry that gives the next one a name (`L`) or a target (`K`) that does not fit into its header. */
function longEntry(type: 'L' | 'K', text: string): Buffer[] {
  if (text.length < FIELDS.name[1]) return [];
  const content = Buffer.alloc(paddedBytes(text.length + 1));
  content.write(text, 'latin1');
  return [headerOf(type, '././@LongLink', { size: text.length + 1 }), content];
}

/** The entry of the directory `.`. */
export function topEntry({ mode, uid, gid, modifiedAtMs }: GuestFile): Buffer {
  return headerOf('5', './', { mode, uid, gid, mtime: modifiedAtMs / 1000 });
}

/** Each record is `LENGTH KEY=VALUE` and a line break. */
function paxRecords(text: string): Map<string, string> {
  const records = new Map<string, string>();
  for (let rest = text, length = Number.parseInt(rest, 10); length > 0; length = Number.parseInt(rest, 10)) {
    const equals = rest.indexOf('=');
    records.set(rest.slice(rest.indexOf(' ') + 1, equals), rest.slice(equals + 1, length - 1));
    rest = rest.slice(length);
  }
  return records;
}

/** Yields the entries of an archive. Throws the errors of `chunks`, and that of `damaged` if the archive is not whole. */
export async function* entriesIn(
  chunks: AsyncGenerator<Buffer>,
  damaged: () => Error,
): AsyncGenerator<DumpedEntry, undefined> {
  await using source = chunks;
  let held: Buffer = Buffer.alloc(0);
  let position = 0;
  async function* upTo(end: number): AsyncGenerator<Buffer> {
    while (position < end) {
      if (held.length === 0) {
        const next = await source.next();
        if (next.done === true) throw damaged();
        held = next.value;
      }
      const piece = held.subarray(0, end - position);
      held = held.subarray(piece.length);
      position += piece.length;
      yield piece;
    }
  }
  const take = async (bytes: number) => Buffer.concat(await Array.fromAsync(upTo(position + bytes)));
  for (let pax = new Map<string, string>(); ;) {
    const header = await take(TAR_BLOCK);
    if (header.every((byte) => byte === 0)) break;
    const text = (field: keyof typeof FIELDS) => header.toString('latin1', ...FIELDS[field]).split('\0', 1)[0] ?? '';
    const number = (field: keyof Numbers) => Number(pax.get(field) ?? Number.parseInt(text(field), 8));
    const size = number('size');
    if (!Number.isSafeInteger(size) || (text('type') === 'x' && size > PAX_BYTES_MAX)) throw damaged();
    if (text('type') === 'x') {
      pax = paxRecords((await take(paddedBytes(size))).toString('latin1', 0, size));
      continue;
    }
    const numbers = { size, mode: number('mode'), uid: number('uid'), gid: number('gid'), mtime: number('mtime') };
    const target = pax.get('linkpath') ?? text('target');
    const end = position + paddedBytes(size);
    yield {
      path: `/${(pax.get('path') ?? `${text('prefix')}/${text('name')}`).replaceAll(/^\/|\/$/g, '')}`,
      async *renamed(name) {
        const own = headerOf(text('type'), name, numbers, target);
        yield Buffer.concat([...longEntry('K', target), ...longEntry('L', name), own]);
        yield* upTo(end);
      },
    };
    for await (const _unread of upTo(end));
    pax = new Map();
  }
  // restic closes its archive after a failure too, and only its exit tells.
  for await (const _rest of source);
}
