/**
 * Reads a file or folder of secrets into memory with its owners and modes, and writes it again. A guest may change either
 * folder meanwhile, so each step begins at an open directory and follows no link.
 */
import type { Stats } from 'node:fs';
import { z } from 'zod';
import {
  constants,
  lchown,
  lstat,
  mkdir,
  open,
  readdir,
  readlink,
  realpath,
  rename,
  rm,
  symlink,
} from '../base/disk.ts';
import { unlessMissing } from '../base/files.ts';

/** Limits of one tree, in bytes and in entries. */
export const TREE_BYTES_MAX = 4 * 2 ** 20;
const ENTRIES_MAX = 2048;
const DEPTH_MAX = 16;
/** How often a folder is read while its host keeps replacing it. */
const ATTEMPTS = 3;
/** A file has this name while it is written. */
const TEMPORARY = '.n3x-new';

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = constants;
const id = z.int().min(0);
const attributes = { uid: id, gid: id, mode: z.int().min(0).max(0o777) };
const nameSchema = z.string().regex(/^(?!\.\.?$)[^/\0]+$/);

const folderSchema = z.object({
  type: z.literal('folder'),
  ...attributes,
  get entries(): z.ZodArray<z.ZodType<[string, Tree]>> {
    return z.array(z.tuple([nameSchema, treeSchema]));
  },
});

interface Attributes {
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}
/** A file with its content in base64, a link, or a folder with its entries sorted by name. */
export type Tree = Attributes &
  ({ type: 'file'; data: string } | { type: 'link'; target: string } | { type: 'folder'; entries: [string, Tree][] });

export const treeSchema: z.ZodType<Tree> = z.union([
  z.object({ type: z.literal('file'), ...attributes, data: z.base64() }),
  z.object({ type: z.literal('link'), ...attributes, target: z.string() }),
  folderSchema,
]);

/** Why a tree cannot be copied, as text that follows its path. */
export class TreeProblem extends Error {}

/** Whether a tree has nothing, like the folder that microvm.nix makes for each share. */
export function isEmpty(tree: Tree): boolean {
  return tree.type === 'folder' ? tree.entries.length === 0 : tree.type === 'file' && tree.data === '';
}

/** The content of each file that is not empty. */
export function* contentsOf(tree: Tree): Generator<Buffer> {
  if (tree.type === 'file' && tree.data !== '') yield Buffer.from(tree.data, 'base64');
  if (tree.type === 'folder') for (const [, entry] of tree.entries) yield* contentsOf(entry);
}

interface Walk {
  bytes: number;
  entries: number;
  readonly onFolder: ((path: string) => void) | undefined;
}

function attributesOf({ uid, gid, mode }: Stats): Attributes {
  return { uid, gid, mode: mode & 0o777 };
}

async function readEntry(path: string, walk: Walk, depth: number): Promise<Tree> {
  if (++walk.entries > ENTRIES_MAX || depth > DEPTH_MAX)
    throw new TreeProblem(`has more than ${ENTRIES_MAX} files or ${DEPTH_MAX} levels: share a smaller folder`);
  const found = await lstat(path);
  if (found.isSymbolicLink()) return { type: 'link', ...attributesOf(found), target: await readlink(path) };
  const special = new TreeProblem('is or has a socket, a pipe or a device: keep only files there');
  if (!found.isFile() && !found.isDirectory()) throw special;
  await using handle = await open(path, O_NOFOLLOW | O_NONBLOCK);
  const stats = await handle.stat();
  if (stats.isFile()) {
    walk.bytes += stats.size;
    if (walk.bytes > TREE_BYTES_MAX)
      throw new TreeProblem(`is larger than ${TREE_BYTES_MAX / 2 ** 20} MiB: keep only secrets there`);
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(stats.size), 0, stats.size, 0);
    return { type: 'file', ...attributesOf(stats), data: buffer.toString('base64', 0, bytesRead) };
  }
  if (!stats.isDirectory()) throw special;
  const folder = `/proc/self/fd/${handle.fd}`;
  walk.onFolder?.(folder);
  const entries: [string, Tree][] = [];
  for (const name of (await readdir(folder)).sort()) {
    const entry = await unlessMissing(readEntry(`${folder}/${name}`, walk, depth + 1));
    if (entry !== undefined) entries.push([name, entry]);
  }
  return { type: 'folder', ...attributesOf(stats), entries };
}

/**
 * Reads what a path leads to. `onFolder` is called before each folder is listed. Rejects with a {@link TreeProblem} or the
 * system's error.
 */
export async function readTree(path: string, onFolder?: (path: string) => void): Promise<Tree> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const real = await realpath(path);
    const tree = await unlessMissing(readEntry(real, { bytes: 0, entries: 0, onFolder }, 0));
    // sops-nix and agenix turn their link to a new generation before they delete the old one.
    if (tree !== undefined && (await realpath(path)) === real) return tree;
  }
  throw new TreeProblem('is being replaced');
}

async function removeEntry(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true });
}

/**
 * Makes the entry `name` of a folder equal to a tree. Folders stay the same ones, because virtiofsd holds them open.
 * Each file is replaced in one step.
 */
export async function writeTree(parent: string, name: string, tree: Tree): Promise<void> {
  const path = `${parent}/${name}`;
  const found = await unlessMissing(lstat(path));
  if (found !== undefined && found.isDirectory() !== (tree.type === 'folder')) await removeEntry(path);
  if (tree.type === 'folder') {
    if (found?.isDirectory() !== true) await mkdir(path, 0o700);
    await using handle = await open(path, O_DIRECTORY | O_NOFOLLOW);
    const folder = `/proc/self/fd/${handle.fd}`;
    for (const [one, entry] of tree.entries) await writeTree(folder, one, entry);
    const wanted = new Set(tree.entries.map(([one]) => one));
    for (const one of await readdir(folder)) if (!wanted.has(one)) await removeEntry(`${folder}/${one}`);
    await handle.chown(tree.uid, tree.gid);
    return await handle.chmod(tree.mode);
  }
  // An unchanged file keeps its inode, so that the guest sees no change.
  if (tree.type === 'file' && found?.isFile() === true && (await hasSameFile(path, tree))) return;
  const temporary = `${parent}/${TEMPORARY}`;
  await removeEntry(temporary);
  if (tree.type === 'link') {
    await symlink(tree.target, temporary);
    await lchown(temporary, tree.uid, tree.gid);
  } else {
    await using handle = await open(temporary, 'wx', 0o600);
    await handle.writeFile(Buffer.from(tree.data, 'base64'));
    await handle.chown(tree.uid, tree.gid);
    await handle.chmod(tree.mode);
  }
  await rename(temporary, path);
}

async function hasSameFile(path: string, { data, uid, gid, mode }: Extract<Tree, { type: 'file' }>): Promise<boolean> {
  const present = await readEntry(path, { bytes: 0, entries: 0, onFolder: undefined }, 0).catch((error: unknown) => {
    if (!(error instanceof TreeProblem)) throw error;
  });
  return (
    present?.type === 'file' &&
    present.data === data &&
    [uid, gid, mode].join() === [present.uid, present.gid, present.mode].join()
  );
}
