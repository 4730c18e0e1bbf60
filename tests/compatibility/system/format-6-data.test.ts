/** What e5356626 has stored opens completely: a data directory of format 2, a backup, images and a runner. */
import { testImageHost } from '../image-host-tests.ts';

await testImageHost('e5356626');
