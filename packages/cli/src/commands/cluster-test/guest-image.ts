/** The disk image of the test guest. It is made on this machine, so the test needs no internet. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Terminal } from '../../terminal/terminal.ts';

/** Time limit in ms for building the image. */
const MAKE_MS = 120_000;

/** A file from which the test guest boots. */
export interface GuestImage {
  readonly path: string;
  readonly firmware: 'uefi' | 'bios';
}

/**
 * Builds the image in `directory`. On failure, rejects with `N3X_REFUSED` and the script's reason, such as a missing
 * tool.
 */
export function makeGuestImage(
  { env }: Terminal,
  directory: string,
  firmware: GuestImage['firmware'],
): Promise<GuestImage> {
  const path = join(directory, 'guest.raw');
  const script = join(import.meta.dirname, 'make-guest.sh');
  return new Promise((resolve, reject) => {
    execFile('sh', [script, path, firmware], { env, timeout: MAKE_MS }, (cause, _, stderr) => {
      if (cause === null) return resolve({ path, firmware });
      const why = stderr.trim().split('\n').at(-1) || cause.message;
      reject(new N3xError(ERROR_CODES.refused, `cannot make the test guest: ${why}`, { cause }));
    });
  });
}
