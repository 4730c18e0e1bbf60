/** Writes a gzipped tar archive, in the pax format of POSIX. */

import { gzipSync } from 'node:zlib';
import { TAR_BLOCK, tarHeader, tarPadding } from '@n3x/core/base/tar';

/**
 * The blocks of one entry: header, content and padding. Type `0` is a file, and `x` a pax header for the next entry.
 */
function entry(type: '0' | 'x', path: string, content: Buffer): Uint8Array[] {
  return [tarHeader(path, content.length, Date.now(), { type }), content, Buffer.alloc(tarPadding(content.length))];
}

/** An archive with the files in one folder. Paths are ASCII, and shorter than 500 characters. */
export function archive(folder: string, files: ReadonlyMap<string, Buffer>): Buffer {
  const entries = [...files].flatMap(([name, content]) => {
    const path = `${folder}/${name}`;
    // A long path needs a pax header. Its record starts with its own length, which has three digits here.
    const paxHeader = path.length > 100 ? entry('x', folder, Buffer.from(`${path.length + 10} path=${path}\n`)) : [];
    return [...paxHeader, ...entry('0', path, content)];
  });
  return gzipSync(Buffer.concat([...entries, Buffer.alloc(2 * TAR_BLOCK)]));
}
