/** The logs of the first and the last release give the states that they gave then. */
import { testLogs } from './log-tests.ts';

testLogs('66b8f75', 2);
testLogs('b231e4ad', 9);
