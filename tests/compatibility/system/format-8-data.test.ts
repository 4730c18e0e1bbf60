/** What 5c191af5 has stored opens completely: a data directory of format 4, a backup, images and a runner of hardware revision 3. */
import { testImageHost } from '../image-host-tests.ts';

await testImageHost('5c191af5');
