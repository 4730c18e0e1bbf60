/** What b231e4ad has stored opens completely: a data directory of format 5, a backup, images and a runner. */
import { testImageHost } from './image-host-tests.ts';

await testImageHost('b231e4ad');
