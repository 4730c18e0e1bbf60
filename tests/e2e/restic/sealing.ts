/**
 * Writes files of a repository as restic's design document describes them. Tests need two that restic does not make: a
 * key that takes no time to open, and locks of other machines.
 */
import { createCipheriv, createHash, randomBytes, scryptSync } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** The password of all repositories. */
export const PASSWORD = 'key';
/** 32 bytes for AES, and twice 16 for Poly1305-AES. */
const MASTER = randomBytes(64);

function littleEndian(bytes: Buffer): bigint {
  return BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`);
}

function seal(key: Buffer, content: unknown): Buffer {
  const nonce = randomBytes(16);
  const data = createCipheriv('aes-256-ctr', key.subarray(0, 32), nonce).update(JSON.stringify(content));
  const factor = littleEndian(key.subarray(48)) & 0x0ffffffc0ffffffc0ffffffc0fffffffn;
  let sum = 0n;
  for (let at = 0; at < data.length; at += 16) {
    const block = littleEndian(Buffer.concat([data.subarray(at, at + 16), Buffer.of(1)]));
    sum = ((sum + block) * factor) % (2n ** 130n - 5n);
  }
  sum += littleEndian(createCipheriv('aes-128-ecb', key.subarray(32, 48), null).update(nonce));
  const tag = Buffer.from(BigInt.asUintN(128, sum).toString(16).padStart(32, '0'), 'hex').reverse();
  return Buffer.concat([nonce, data, tag]);
}

async function store(folder: string, content: Buffer | string): Promise<string> {
  const id = createHash('sha256').update(content).digest('hex');
  // rclone's S3 server removes empty folders.
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, id), content);
  return id;
}

/** Creates an empty repository. */
export async function createRepository(path: string): Promise<void> {
  for (const name of ['data', 'index', 'keys', 'locks', 'snapshots'])
    await mkdir(join(path, name), { recursive: true });
  const salt = randomBytes(64);
  const cost = { N: 16, r: 1, p: 1 };
  const part = (from: number, to: number): string => MASTER.subarray(from, to).toString('base64');
  const data = seal(scryptSync(PASSWORD, salt, 64, cost), {
    encrypt: part(0, 32),
    mac: { k: part(32, 48), r: part(48, 64) },
  });
  const key = {
    created: new Date(),
    kdf: 'scrypt',
    ...cost,
    salt: salt.toString('base64'),
    data: data.toString('base64'),
  };
  await store(join(path, 'keys'), JSON.stringify(key));
  const config = { version: 2, id: randomBytes(32).toString('hex'), chunker_polynomial: '25b468838dcb75' };
  await writeFile(join(path, 'config'), seal(MASTER, config));
}

/** Writes a lock, and returns its id. */
export function writeLock(
  path: string,
  lock: { hostname: string; pid: number; time: Date; exclusive: boolean },
): Promise<string> {
  return store(join(path, 'locks'), seal(MASTER, { ...lock, username: 'root' }));
}
