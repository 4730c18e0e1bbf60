/** For tests: everything that a guest can see of a folder, as text. It shares no code with what it checks. */

import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** From this size on, a description says whether a file is mostly holes. */
export const SPARSE_BYTES = 4 * 1_048_576;

/** An entry of a folder. Its paths are bytes, and `name` has them as Latin-1. */
export interface Listed {
  readonly name: string;
  readonly path: Buffer;
  readonly stats: BigIntStats;
}

/** Lists a folder and all that is in it, sorted. It follows no link. */
export function listFolder(folder: string, name = '.'): Listed[] {
  const path = Buffer.concat([Buffer.from(folder), Buffer.from(name.slice(1), 'latin1')]);
  const stats = lstatSync(path, { bigint: true });
  const names = stats.isDirectory() ? readdirSync(path, 'latin1').sort() : [];
  return [{ name, path, stats }, ...names.flatMap((one) => listFolder(folder, `${name}/${one}`))];
}

function contentOf({ path, stats }: Listed): string {
  if (stats.isSymbolicLink()) return JSON.stringify(readlinkSync(path, 'latin1'));
  if (!stats.isFile()) return String(stats.rdev);
  const holes = stats.size >= SPARSE_BYTES && stats.blocks * 1024n < stats.size ? ' sparse' : '';
  return `${stats.size} ${hash('sha1', readFileSync(path))}${holes}`;
}

/** One line for each entry, and one for each that has extended attributes or ACLs. */
export function describeFolder(folder: string): string {
  const all = listFolder(folder);
  const lines = all.map((entry) => {
    const { ino, mode, uid, gid, mtimeNs } = entry.stats;
    // The first name of its inode shows the hard links.
    const first = all.find(({ stats }) => stats.ino === ino)?.name;
    const link = first === entry.name ? '' : ` = ${JSON.stringify(first)}`;
    return `${JSON.stringify(entry.name)} ${mode.toString(8)} ${uid}:${gid} ${mtimeNs} ${contentOf(entry)}${link}`;
  });
  const options = ['--recursive', '--physical', '--no-dereference', '--dump', '--match=-', '--encoding=hex', '.'];
  const dump = execFileSync('getfattr', options, { cwd: folder, encoding: 'latin1' });
  // XFS shows each ACL a second time.
  const attributes = dump
    .replace(/^trusted\.SGI_ACL_.*\n/gm, '')
    .split('\n\n')
    .map((block) => block.split('\n').sort().join(' '));
  return [...lines, ...attributes.sort()].join('\n');
}
