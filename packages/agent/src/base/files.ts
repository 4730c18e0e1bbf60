/** Predicates for the errors of system calls, and small file operations that all of n3xd uses. */

import type { z } from 'zod';
import { lstat, readdir, readFile } from './disk.ts';

const MISSING = ['ENOENT', 'ENOTDIR'];

/** The code of an error from the system or a library, such as `ENOENT`. Undefined when it has none. */
export function errorCode(error: unknown): string | undefined {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  return typeof code === 'string' ? code : undefined;
}

/** Whether an error has one of these codes. */
export function hasCode(error: unknown, ...codes: readonly string[]): boolean {
  return codes.includes(errorCode(error) ?? '');
}

/** Whether an error means that the disk or a quota is full. */
export function isFull(error: unknown): boolean {
  return hasCode(error, 'ENOSPC', 'EDQUOT');
}

/** Whether an error, or one of its causes, says that this process lacks a permission. */
export function isDenied(error: unknown): boolean {
  return hasCode(error, 'EACCES', 'EPERM') || (error instanceof Error && isDenied(error.cause));
}

/** Whether an error means that a file does not exist. */
export function isMissing(error: unknown): boolean {
  return hasCode(error, ...MISSING);
}

/** The result of `work`. Undefined when it fails with one of these codes. */
export async function unlessCode<T>(work: Promise<T>, ...codes: readonly string[]): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (hasCode(error, ...codes)) return undefined;
    throw error;
  }
}

/** The result of `work`. Undefined when its file does not exist, or when it fails with one of the `other` codes. */
export function unlessMissing<T>(work: Promise<T>, ...other: readonly string[]): Promise<T | undefined> {
  return unlessCode(work, ...MISSING, ...other);
}

/** The result of `work` in /proc. Undefined when the process has ended, or belongs to another user and is unreadable. */
export function unlessGone<T>(work: Promise<T>): Promise<T | undefined> {
  return unlessCode(work, 'ENOENT', 'ESRCH', 'EACCES', 'EPERM');
}

/** Whether a path exists, even as a dangling link. A path that leads into a loop of links does not. */
export async function exists(path: string): Promise<boolean> {
  return (await unlessMissing(lstat(path), 'ELOOP', 'ENAMETOOLONG')) !== undefined;
}

/** The text of a file. Undefined when it does not exist. */
export function readIfThere(path: string): Promise<string | undefined> {
  return unlessMissing(readFile(path, 'utf8'));
}

/** The content of a JSON file. Undefined when it does not exist. Rejects when it cannot be read or parsed. */
export async function readJsonFile<T>(path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  const text = await readIfThere(path);
  return text === undefined ? undefined : schema.parse(JSON.parse(text));
}

/** The sorted names in a directory. Empty when it does not exist. */
export async function namesIn(directory: string): Promise<string[]> {
  return ((await unlessMissing(readdir(directory))) ?? []).sort();
}
