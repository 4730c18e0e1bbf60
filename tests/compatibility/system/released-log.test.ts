/** The logs of the builds between the first and the last release give the states that they gave then. */
import { testLogs } from '../log-tests.ts';

testLogs('8098dbe', 3);
testLogs('418e983', 4);
testLogs('b6bebde5', 5);
testLogs('e5356626', 6);
testLogs('bbaf659e', 7);
testLogs('5c191af5', 8);
