/** What bbaf659e has stored opens completely: a data directory of format 3, a backup, images and a runner of hardware revision 2. */
import { testImageHost } from '../image-host-tests.ts';

await testImageHost('bbaf659e');
