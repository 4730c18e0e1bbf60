/** Snapshots, secrets, audit files and an export of b6bebde5 open completely. */
import { testUsedHost } from '../used-host-tests.ts';

await testUsedHost('b6bebde5');
