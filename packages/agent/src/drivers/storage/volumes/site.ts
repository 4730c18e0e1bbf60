/**
 * A site is the path at which a guest's configuration expects a folder, or an image outside the VM's directory. While the
 * volume is placed, its data lies right there. Otherwise it is parked, where nobody can mistake it for the live data: in
 * the volume's directory, or in a hidden stash at the site, which spares a copy between file systems.
 *
 * `site.json` in the volume's directory records that. `site-moves.ts` changes it.
 */

import { randomBytes } from 'node:crypto';
import type { Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { folderWaySchema } from '@n3x/core/model/volume/volume';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { lstat, realpath, stat } from '../../../base/disk.ts';
import { FileRefused } from '../../../base/failure.ts';
import { exists, readJsonFile, unlessMissing } from '../../../base/files.ts';
import { mountOf } from '../../../base/mounts.ts';
import { findMissingMount, isVacant } from '../../microvm/place-state.ts';
import { FILES, TREE } from '../folders/folder-tree.ts';
import { IMAGE_FILE } from '../pools/pool-driver.ts';

export const SITE_FILE = 'site.json';
const USAGE_FILE = 'usage.json';
/** The data in a stash. */
export const STASHED = 'data';
/** Ends the name of a whole copy that is about to replace the data in the pool. */
export const OWN = '.own';

const siteSchema = z.object({
  format: z.literal(1),
  /** It has no links. */
  path: z.string(),
  /** Beside the path, or in it if that is a mount point or a subvolume, which cannot be renamed. */
  stash: z.string(),
  /** While it is `placing` or `parking`, the data may be split. Whoever needs it finishes that move first. */
  state: z.enum(['placing', 'placed', 'parking', 'parked']),
  /** During such a move: the folder's modification time in ns, which a move of its entries changes. */
  mtimeNs: z.string().optional(),
  /** Tells the file or directory that was placed from a later one at its path. */
  identity: z.string().optional(),
  /** Set if the path is in the VM's directory, which goes when the VM leaves. */
  isInVmDirectory: z.literal(true).optional(),
  /** Set if n3x has found the data there, and has not made it. */
  isOriginal: z.literal(true).optional(),
});
export type Site = z.infer<typeof siteSchema>;

const usageSchema = z.object({ usedBytes: z.int().min(0), way: folderWaySchema, atMs: z.number(), tookMs: z.number() });
/** The last measurement of a folder. */
export type Usage = z.infer<typeof usageSchema>;

/** The site of the volume in a directory. Undefined if it never had one on this host. */
export function readSite(directory: string): Promise<Site | undefined> {
  return readJsonFile(join(directory, SITE_FILE), siteSchema);
}

/** Durable when it resolves. */
export async function writeSite(directory: string, site: Site): Promise<Site> {
  await writeFileAtomically(join(directory, SITE_FILE), `${JSON.stringify(site)}\n`, 0o644);
  return site;
}

export function readUsage(directory: string): Promise<Usage | undefined> {
  return readJsonFile(join(directory, USAGE_FILE), usageSchema);
}

export async function writeUsage(directory: string, usage: Usage): Promise<void> {
  await writeFileAtomically(join(directory, USAGE_FILE), `${JSON.stringify(usage)}\n`, 0o644);
}

/** Changes with each start of the volume's guest, and with each move of its data. */
export async function siteFingerprint(directory: string): Promise<string> {
  const files = await Promise.all([directory, join(directory, SITE_FILE)].map((path) => unlessMissing(stat(path))));
  return `${files[0]?.ino} ${files[1]?.ino}/${files[1]?.ctimeMs}`;
}

export function identityOf({ ino, birthtimeMs }: Stats): string {
  return `${ino}/${birthtimeMs}`;
}

/** Whether a directory is a mount point or a subvolume. */
export async function isBoundary(path: string): Promise<boolean> {
  const found = await unlessMissing(lstat(path));
  if (found?.isDirectory() !== true) return false;
  return found.dev !== (await stat(dirname(path))).dev || (await mountOf(path))?.point === path;
}

/** A new site of a volume. Other clusters may have used its uid, so the name of its stash goes on. */
export async function newSite(uid: string, path: string, state: Site['state']): Promise<Site> {
  const name = `.n3x-${uid}-${randomBytes(4).toString('hex')}`;
  const found = await unlessMissing(lstat(path));
  const stash = join((await isBoundary(path)) ? path : dirname(path), name);
  return { format: 1, path, stash, state, ...(found && state === 'placed' && { identity: identityOf(found) }) };
}

/** Where the directory of a volume has its data, if it does. */
export function pooledPath(directory: string, isFolder: boolean): string {
  return isFolder ? join(directory, TREE, FILES) : join(directory, IMAGE_FILE);
}

/** Whether the directory of a volume has its data. In place of an image at a site, it has a link. */
export async function isPooled(directory: string, isFolder: boolean): Promise<boolean> {
  return (await unlessMissing(lstat(pooledPath(directory, isFolder))))?.isSymbolicLink() === false;
}

/** Whether the data of a placed volume is at its path. The host's tmpfiles rules make an empty folder where it is not. */
async function isAtSite({ path, identity }: Site, isFolder: boolean): Promise<boolean> {
  const found = await unlessMissing(lstat(path));
  if (found === undefined || !(isFolder ? found.isDirectory() : found.isFile())) return false;
  if ((await realpath(path)) !== path) return false;
  // Its owner may have restored it by other means, or moved it to another disk.
  return identityOf(found) === identity || !((await findMissingMount(path)) !== undefined || (await isVacant(path)));
}

/** The path of a volume's data. Undefined if that is missing, and null while it is split. */
export async function locate(directory: string, site: Site | undefined, isFolder: boolean) {
  if (site?.state === 'placed') return (await isAtSite(site, isFolder)) ? site.path : undefined;
  if (site?.state === 'placing' || site?.state === 'parking') return null;
  if (await isPooled(directory, isFolder)) return await realpath(pooledPath(directory, isFolder));
  if (await exists(`${pooledPath(directory, isFolder)}${OWN}`)) return null;
  return site !== undefined && (await exists(join(site.stash, STASHED))) ? join(site.stash, STASHED) : undefined;
}

/**
 * Resolves the links above an absolute path. Rejects with `FileRefused` if one is not root's, because the user of the
 * hypervisors could then lead n3x anywhere.
 */
export async function resolveSite(path: string): Promise<string> {
  if (path === '/') return path;
  const resolved = join(await resolveSite(dirname(path)), basename(path));
  const found = await unlessMissing(lstat(resolved));
  if (found?.isSymbolicLink() !== true) return resolved;
  const real = found.uid === 0 ? await unlessMissing(realpath(resolved), 'ELOOP') : undefined;
  if (real !== undefined) return real;
  throw new FileRefused(
    resolved,
    "is a link that is not root's, or leads nowhere",
    'and write the real path into the configuration',
  );
}
