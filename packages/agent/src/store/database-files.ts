/**
 * Checks LevelDB's files for damage before LevelDB opens them. On opening, LevelDB replays its logs into tables and
 * deletes them. It skips damaged parts without an error, which would lose acknowledged writes permanently. Merging
 * damaged tables can also abort the process. Tables that belong to no version of the database are not checked: an
 * interrupted flush leaves them half written, and LevelDB deletes them. LevelDB's `paranoid_checks` would do part of
 * this, but cannot be set from Node.
 */

import { join } from 'node:path';
import type { N3xError } from '@n3x/core/base/errors';
import { open, readdir } from '../base/disk.ts';
import { hasCode } from '../base/files.ts';
import { tablesOf } from './manifest.ts';
import { corruptStore, databaseError } from './storage-error.ts';
import { findTableDamage } from './table-file.ts';
import { findLogDamage } from './write-ahead-log.ts';

const LOG_FILE = /^(?:\d+\.log|MANIFEST-\d+)$/;
const TABLE_FILE = /^(\d+)\.(?:ldb|sst)$/;

/** Throws N3X_CORRUPT naming the first damaged file in `directory`, or N3X_STORAGE. A missing directory is fine. */
export async function checkDatabaseFiles(directory: string): Promise<void> {
  const names = (await fileNames(directory)).sort();
  for (const name of names) {
    if (!LOG_FILE.test(name)) continue;
    const damage = findLogDamage((await contentOf(directory, name)) ?? new Uint8Array());
    if (damage !== undefined) throw damagedError(directory, name, damage);
  }
  // The manifest has been checked by now, so it can be trusted.
  const tables = await tablesIn(directory);
  for (const name of names) {
    const number = TABLE_FILE.exec(name)?.[1];
    // Skip a table that the manifest does not list. Without a manifest, check them all.
    if (number === undefined || tables?.has(Number(number)) === false) continue;
    const table = await contentOf(directory, name);
    const damage = table === undefined ? undefined : findTableDamage(table);
    if (damage !== undefined) throw damagedError(directory, name, damage);
  }
}

/** The tables that belong to the database. Undefined when no manifest lists them. */
async function tablesIn(directory: string): Promise<ReadonlySet<number> | undefined> {
  const current = await contentOf(directory, 'CURRENT');
  if (current === undefined) return undefined;
  const name = new TextDecoder().decode(current).trimEnd();
  const manifest = LOG_FILE.test(name) ? await contentOf(directory, name) : undefined;
  if (manifest === undefined) return undefined;
  const tables = tablesOf(manifest);
  if (tables === undefined) throw corruptStore(directory, name, 'does not list the tables');
  return tables;
}

function damagedError(directory: string, name: string, at: number): N3xError {
  return corruptStore(directory, name, `is damaged at byte ${at}`);
}

/** The content of a file. Undefined when it is missing: LevelDB in another process may remove files at any time. */
async function contentOf(directory: string, name: string): Promise<Uint8Array | undefined> {
  try {
    return await readWhole(join(directory, name));
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined;
    throw databaseError(directory, error);
  }
}

async function fileNames(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw databaseError(directory, error);
  }
}

async function readWhole(path: string): Promise<Uint8Array> {
  await using file = await open(path);
  return await file.readFile();
}
