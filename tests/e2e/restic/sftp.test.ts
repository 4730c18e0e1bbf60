/** The backup driver with the real restic, on OpenSSH's server. That server shows a banner. */

import { testPort } from '@n3x/agent/transport/test-port';
import t from 'tap';
import { testDisk, testTarget } from './every-target.ts';
import { startServer } from './servers.ts';
import { openVault, replaceRestic } from './vault.ts';

const server = await startServer(t, 'sftp');
testTarget(server);
testDisk(server);

t.test('the cause is named even if restic loses the words of ssh', async (t) => {
  await replaceRestic(t, 'restic "$@" 2>&1 | grep -v "^subprocess ssh" >&2; exit 1');
  const { restic } = await openVault(t, server, { port: await testPort() });
  await t.rejects(restic.open(), { message: /does not answer \(connection refused\)/ });
});
