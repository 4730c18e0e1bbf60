/** For tests: a new authority, and a server's certificate from it. */
import { generateKeyPairSync } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { anchorCertificate, serverCertificate } from '@n3x/serve/certificate';

/** Writes the PEM files into `directory`, and returns their paths. */
export async function tlsFiles(directory: string, name: string): Promise<Record<'ca' | 'cert' | 'key', string>> {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const files = { ca: join(directory, 'ca'), cert: join(directory, 'cert'), key: join(directory, 'key') };
  await writeFile(files.ca, await anchorCertificate(privateKey));
  await writeFile(files.cert, await serverCertificate(privateKey, [name]));
  await writeFile(files.key, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  return files;
}
