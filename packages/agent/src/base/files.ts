/** Errors of system calls, and questions about files that every part of n3xd has. */
import { lstat } from 'node:fs/promises';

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

/** Whether an error, or one of its causes, says that this process lacks a right. */
export function isDenied(error: unknown): boolean {
  return hasCode(error, 'EACCES', 'EPERM') || (error instanceof Error && isDenied(error.cause));
}

/** Whether an error means that a file does not exist. */
export function isMissing(error: unknown): boolean {
  return hasCode(error, 'ENOENT', 'ENOTDIR');
}

/** Whether a path exists, even as a dangling link. */
export async function exists(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}
