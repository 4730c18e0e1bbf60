/** File systems in memory. Their files are gone after a reboot, and no call on them waits for a disk. */
import { lstatSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { lstat, readdir, readFile, rename, statfs, writeFile } from './disk.ts';
import { unlessMissing } from './files.ts';

/** The numbers of tmpfs and ramfs in statfs(2). */
const IN_MEMORY: readonly number[] = [0x01021994, 0x858458f6];

/** Whether a path exists, and is on such a file system. */
export async function isInMemory(path: string): Promise<boolean> {
  return IN_MEMORY.includes((await unlessMissing(statfs(path)))?.type ?? 0);
}

/** Calls on small files and directories. They reject as Node's functions do. */
export interface SmallFiles {
  lstat(path: string): Promise<unknown>;
  readdir(path: string): Promise<string[]>;
  readText(path: string): Promise<string>;
  writeText(path: string, text: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
}

const ON_DISK: SmallFiles = {
  lstat,
  readdir,
  readText: (path) => readFile(path, 'utf8'),
  writeText: writeFile,
  rename,
};

const AT_ONCE: SmallFiles = {
  lstat: async (path) => lstatSync(path),
  readdir: async (path) => readdirSync(path),
  readText: async (path) => readFileSync(path, 'utf8'),
  writeText: async (path, text) => writeFileSync(path, text),
  rename: async (from, to) => renameSync(from, to),
};

/** The calls for paths on the file system of `directory`. In memory they are synchronous, because others wake two threads each. */
export async function smallFilesIn(directory: string): Promise<SmallFiles> {
  return (await isInMemory(directory)) ? AT_ONCE : ON_DISK;
}
