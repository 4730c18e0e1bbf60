/** Runs tests of other folders with a QEMU that the setup has unpacked. */
import { chmod, mkdtemp, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { tool } from '../pools/loop-disk.ts';
import { qemuDirectory } from './programs.ts';

const ROOT = join(import.meta.dirname, '../../..');
/** The tests that compare bytes. Those with `true` get an I/O thread that is held back, and `mirror-jobs` has its own. */
const FILES = {
  views: [
    ['tests/compliance/snapshots/views.test.ts', true],
    ['tests/compliance/snapshots/changes.test.ts', true],
  ],
  copies: [
    ['tests/compliance/snapshots/live-copy.test.ts', true],
    ['tests/compliance/pools/moves.test.ts', true],
    ['tests/compliance/snapshots/mirror-jobs.test.ts', false],
    ['packages/agent/src/drivers/vm/live/transfer.test.ts', false],
  ],
} as const;

export async function runWith(major: number, part: keyof typeof FILES): Promise<void> {
  t.setTimeout(60 * 60_000);
  // Guests run as another user, who may not enter the clone.
  const directory = await mkdtemp(join(tmpdir(), 'n3x-qemu-'));
  await chmod(directory, 0o755);
  await tool('mount', '--bind', qemuDirectory(major), directory);
  t.teardown(() => tool('umount', directory).then(() => rmdir(directory)));
  const version = await tool(join(directory, 'bin/qemu-system-x86_64'), '--version');
  t.match(version, new RegExp(`version ${major}\\.`));
  const PATH = `${directory}/bin:${process.env['PATH']}`;
  for (const [file, isLate] of FILES[part]) {
    const env = { ...process.env, PATH, ...(isLate && { N3X_LATE_IO: 'yes' }) };
    await t.spawn(
      process.execPath,
      ['--import', join(ROOT, 'scripts/reporting/seed.ts'), join(ROOT, file)],
      { env, timeout: 30 * 60_000 },
      file,
    );
  }
}
