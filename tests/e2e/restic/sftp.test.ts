/** The backup driver with the real restic, on OpenSSH's server. That server shows a banner. */
import t from 'tap';
import { testDisk, testTarget } from './every-target.ts';
import { startServer } from './servers.ts';

const server = await startServer(t, 'sftp');
testTarget(server);
testDisk(server);
