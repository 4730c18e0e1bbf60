/** What the tests of backups share. */
import { randomBytes } from 'node:crypto';
import { open, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Host, outputOf, run, until } from './cluster.ts';

/** Time limit in ms of anything that boots a guest or runs restic, on a busy machine. */
export const SLOW_MS = 400_000;

/** Runs n3xctl, and returns its result. */
export function ctl(host: Host, line: string): ReturnType<Host['call']> {
  return host.call([...line.split(' '), '--timeout', `${SLOW_MS}ms`], { timeoutMs: SLOW_MS });
}

/** Runs a command that must succeed, and returns its output. */
export function ok(host: Host, line: string): Promise<string> {
  return outputOf(line, ctl(host, line));
}

/** The items of a list. */
export async function items<T = Record<string, unknown>>(host: Host, line: string): Promise<T[]> {
  return JSON.parse(await ok(host, `${line} -o json`)).items;
}

/** Flags of a small guest with a volume at /data. */
export const GUEST_FLAGS = '--memory 128M --net user --ready-timeout 400s --failover stay';

/** Waits until a VM runs, and returns what its guest has printed. */
export async function consoleOf(host: Host, name: string): Promise<string> {
  await until(`${name} runs`, SLOW_MS, async () => (await host.vm(name)).phase === 'running');
  return await ok(host, `vm logs ${name} --lines 1000`);
}

/** Runs a line in the shell of a guest, and returns its output. */
export async function inGuest(host: Host, vm: string, line: string): Promise<string> {
  await consoleOf(host, vm);
  const session = host.session(['vm', 'console', vm]);
  try {
    const mark = randomBytes(4).toString('hex');
    const answer = new RegExp(`${mark}=([\\w ]*)=`);
    session.types(`\nm=${mark}; echo $m=$(${line})=\n`);
    await session.prints(answer, SLOW_MS);
    return answer.exec(session.printed)?.[1] ?? '';
  } finally {
    session.kill();
    await session.ended();
  }
}

/** Writes a random key, and returns its path. */
export async function keyFile(directory: string, name = 'key'): Promise<string> {
  const path = join(directory, name);
  await writeFile(path, randomBytes(16).toString('hex'), { mode: 0o600 });
  return path;
}

/** Inverts one byte in the middle of a file. */
export async function flipByte(path: string): Promise<void> {
  await using file = await open(path, 'r+');
  const at = Math.floor((await file.stat()).size / 2);
  const { buffer } = await file.read(Buffer.alloc(1), 0, 1, at);
  await file.write(
    buffer.map((byte) => 255 - byte),
    0,
    1,
    at,
  );
}

/** The packs of a local repository, largest first. */
export async function packsOf(repository: string): Promise<string[]> {
  const entries = await readdir(join(repository, 'data'), { recursive: true, withFileTypes: true });
  const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  const sized = await Promise.all(paths.map(async (path) => ({ path, size: (await stat(path)).size })));
  return sized.sort((a, b) => b.size - a.size).map(({ path }) => path);
}

/** Whether restic opens a local repository with this password. */
export async function opens(repository: string, password = ''): Promise<boolean> {
  const args = ['-r', repository, '--no-cache', '--no-lock', 'cat', 'config'];
  const { code, stderr } = await run('restic', args, { env: { RESTIC_PASSWORD: password } });
  if (code !== 0 && !stderr.includes('wrong password')) throw new Error(stderr);
  return code === 0;
}

/** The codes of the cluster's warnings. */
export async function warningCodes(host: Host): Promise<string[]> {
  const { warnings = [] }: { warnings?: { code: string }[] } = JSON.parse(await ok(host, 'cluster status -o json'));
  return warnings.map(({ code }) => code);
}
