/** Writes a gzipped tar archive, in the pax format of POSIX. */
import { gzipSync } from 'node:zlib';

const BLOCK = 512;

function entry(type: '0' | 'x', path: string, content: Buffer): Buffer[] {
  const header = Buffer.alloc(BLOCK);
  const octal = (value: number, at: number, digits: number) =>
    header.write(`${value.toString(8).padStart(digits, '0')}\0`, at);
  header.write(path, 0, 100);
  octal(0o600, 100, 7);
  octal(0, 108, 7);
  octal(0, 116, 7);
  octal(content.length, 124, 11);
  octal(Math.floor(Date.now() / 1000), 136, 11);
  // The checksum counts its own field as spaces.
  header.write(`${' '.repeat(8)}${type}`, 148);
  header.write('ustar\x0000', 257);
  octal(
    header.reduce((sum, byte) => sum + byte, 0),
    148,
    6,
  );
  return [header, content, Buffer.alloc((BLOCK - (content.length % BLOCK)) % BLOCK)];
}

/** An archive with the files in one folder. Paths are ASCII, and shorter than 500 characters. */
export function archive(folder: string, files: ReadonlyMap<string, Buffer>): Buffer {
  const entries = [...files].flatMap(([name, content]) => {
    const path = `${folder}/${name}`;
    // A record starts with its own length, which has three digits here.
    const long = path.length > 100 ? entry('x', folder, Buffer.from(`${path.length + 10} path=${path}\n`)) : [];
    return [...long, ...entry('0', path, content)];
  });
  return gzipSync(Buffer.concat([...entries, Buffer.alloc(2 * BLOCK)]));
}
