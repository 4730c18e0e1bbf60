/** The versions of QEMU that the setup unpacks. As a script, it fails with the reason if they are missing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

export function qemuDirectory(major: number): string {
  return join(import.meta.dirname, `../../../node_modules/.n3x-programs/qemu-${major}`);
}

if (import.meta.main && ![10, 11].map(qemuDirectory).every(existsSync)) {
  console.error('it needs root on Debian for x86_64, where the setup unpacks QEMU 10 and 11');
  process.exit(1);
}
