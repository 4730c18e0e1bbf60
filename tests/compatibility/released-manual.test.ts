/** The commands in the manual of the last release still parse. */
import { testManual } from './manual-tests.ts';

testManual('b231e4ad');
