/** The backup driver with the real restic, in a directory. */
import t from 'tap';
import { testDisk, testTarget } from './every-target.ts';
import { startServer } from './servers.ts';

const server = await startServer(t, 'directory');
testTarget(server);
testDisk(server);
