/** Finds cloud-hypervisor. As a script, it fails with the reason if that is missing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export const MISSING = 'it needs cloud-hypervisor in the PATH';

export function cloudHypervisor(): string | undefined {
  const directories = (process.env['PATH'] ?? '').split(':');
  return directories.map((directory) => join(directory, 'cloud-hypervisor')).find(existsSync);
}

if (import.meta.main && cloudHypervisor() === undefined) {
  console.error(MISSING);
  process.exit(1);
}
