/** Writes a gzipped tar archive. */
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { writeTar } from '@n3x/serve/tar';

/** An archive with the files in one folder. */
export async function archive(folder: string, files: ReadonlyMap<string, Buffer>): Promise<Buffer> {
  const entries = [...files].map(([name, content]) => [`${folder}/${name}`, content] as const);
  return gzipSync(await buffer(writeTar(entries, Date.now())));
}
