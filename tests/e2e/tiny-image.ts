/** The guests of `examples/tiny-image`. Its README says what they print. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const SCRIPT = fileURLToPath(new URL('../../examples/tiny-image/make.sh', import.meta.url));

/** Absolute paths. */
export interface TinyImage {
  /** A raw disk for UEFI. */
  readonly disk: string;
  /** Its installer, for UEFI. */
  readonly iso: string;
  /** A boot file for iPXE under a BIOS. */
  readonly netboot: string;
}

/** Makes the files in a directory, which the caller removes. */
export async function tinyImage(directory: string): Promise<TinyImage> {
  await promisify(execFile)('sh', [SCRIPT, directory], { timeout: 300_000 });
  const path = (name: string) => resolve(directory, name);
  return { disk: path('disk.raw'), iso: path('installer.iso'), netboot: path('netboot.0') };
}
