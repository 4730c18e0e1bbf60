import { N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { lockedDatabase } from '../store/storage-error.ts';
import { exitCode, startExitCode } from './exit-code.ts';

t.test('systemd repeats a start only if that can help', async (t) => {
  t.equal(startExitCode(new N3xError('N3X_CONFIG', 'name: is missing')), 2);
  t.equal(startExitCode(new N3xError('N3X_STORAGE', 'the disk is full')), 1);
  t.equal(startExitCode(new N3xError('N3X_VERSION', 'the data is of another version')), 2);
  // The n3xd before may still be ending, or someone looks at the data.
  t.equal(startExitCode(lockedDatabase('/var/lib/n3x/db', 7)), 1);
  t.equal(exitCode(lockedDatabase('/var/lib/n3x/db', 7)), 2, 'for a command that was called by hand');
});
